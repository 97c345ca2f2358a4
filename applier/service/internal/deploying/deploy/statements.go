package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// progress is how far the database is with Options.Tables.
type progress struct {
	done   int      // number of statements
	kinds  []string // in waltz_service_kinds
	edited error    // refuses the statements that have changed since they were executed
}

func (d *deployment) readProgress(ctx context.Context) (p progress, _ error) {
	if len(d.Statements) == 0 {
		return p, nil
	}
	if migrated, err := d.migrated(ctx, viewstate.StatementsTable, viewstate.KindsTable); err != nil || !migrated {
		return p, err
	}
	statements, err := d.state().Statements(ctx)
	if err != nil {
		return p, err
	}
	executed := statements[d.Service]
	p.done = min(len(executed), len(d.Statements))
	for n, was := range executed[:p.done] {
		if was != d.Statements[n] {
			reason := fmt.Errorf("statement %d of Tables has changed since it was executed: leave it as it was, and add a statement that changes the table; or raise Options.Version to %d, which builds new tables from the log. It was:\n%s", n+1, d.declared.Next(), was)
			p.edited = errors.Join(p.edited, d.rebuildFor(findings.Service, d.Service, reason))
		}
	}
	kinds, err := d.state().Kinds(ctx)
	p.kinds = kinds[d.Service]
	return p, err
}

// before returns the kinds that the service has declared so far, or nil if they are not known.
func (d *deployment) before(p progress) map[waltz.Header]string {
	if p.kinds == nil {
		return nil
	}
	all := map[waltz.Header]string{}
	for _, name := range p.kinds {
		if i := slices.IndexFunc(d.Program.Kinds, func(k *model.Kind) bool { return k.Name == name }); i >= 0 {
			all[d.Program.Kinds[i].Header] = name
		} else {
			all[txn.HeaderOf(name)] = name
		}
	}
	return all
}

// missingKinds returns the kinds that waltz_service_kinds lacks.
func (d *deployment) missingKinds(p progress) (all []string) {
	for _, k := range d.Program.Kinds {
		if len(d.Statements) > 0 && !slices.Contains(p.kinds, k.Name) {
			all = append(all, k.Name)
		}
	}
	return all
}

// execute executes the statements that were not executed yet.
func (d *deployment) execute(ctx context.Context, p progress) error {
	for n := p.done; n < len(d.Statements); n++ {
		// On MySQL and MariaDB, a statement that creates a table is committed alone. If the process is killed right after it,
		// the next start executes it again.
		err := sqltable.InTransaction(ctx, d.DB, func(tx sqltable.Conn) error {
			executed, err := viewstate.On(tx, d.Dialect).Statements(ctx)
			if err != nil {
				return err
			}
			if len(executed[d.Service]) != n {
				return errors.New("the executed statements have changed meanwhile, as after a failover of the database: start the service again")
			}
			if err := tx.Exec(ctx, d.Statements[n]); err != nil {
				return err
			}
			return viewstate.On(tx, d.Dialect).AddStatement(ctx, d.Service, n, d.Statements[n])
		})
		if err != nil {
			return fmt.Errorf("create the tables, statement %d: %w", n+1, err)
		}
	}
	// The kinds come last. If a statement fails, the old version can go on.
	for _, kind := range d.missingKinds(p) {
		if err := d.state().AddKind(ctx, d.Service, kind); err != nil {
			return fmt.Errorf("remember the kind %q: %w", kind, err)
		}
	}
	return nil
}
