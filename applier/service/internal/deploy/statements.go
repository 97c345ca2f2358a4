package deploy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/service/internal/model"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// progress is how far the database is with Options.Tables.
type progress struct {
	done  int      // number of statements
	kinds []string // in waltz_service_kinds
}

// readProgress fails if a statement has changed since it was executed.
func (d *deployment) readProgress(ctx context.Context) (p progress, _ error) {
	if len(d.Statements) == 0 {
		return p, nil
	}
	statements, err := d.state().Statements(ctx)
	if err != nil {
		return p, err
	}
	executed := statements[d.Service]
	p.done = min(len(executed), len(d.Statements))
	for n, was := range executed[:p.done] {
		if was != d.Statements[n] {
			return p, fmt.Errorf("statement %d of Tables has changed since it was executed: leave it as it was, and add a statement that changes the table; or raise Options.Version, which builds new tables from the log. It was:\n%s", n+1, was)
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

// checkRenamed returns an error if a service that begins at the start of the log would write into tables which have
// the same kinds already, under another name.
func (d *deployment) checkRenamed(ctx context.Context) error {
	statements, err1 := d.state().Statements(ctx)
	kinds, err2 := d.state().Kinds(ctx)
	own, err3 := d.catalog().Created(ctx, d.Statements)
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	for _, other := range slices.Sorted(maps.Keys(statements)) {
		shared := slices.ContainsFunc(d.Program.Kinds, func(k *model.Kind) bool { return slices.Contains(kinds[other], k.Name) })
		if other == d.Service || !shared {
			continue
		}
		created, err := d.catalog().Created(ctx, statements[other])
		if err != nil {
			return err
		}
		for _, table := range created {
			// Own also has the tables that a later statement renames.
			declared := slices.Contains(own, table) || d.declared.Own[strings.ToLower(table.Name)]
			if table.View || !declared {
				continue
			}
			filled, err := d.hasRows(ctx, table.Name)
			if err != nil {
				return err
			}
			if filled {
				return renamed(table.Name, other)
			}
		}
	}
	return nil
}

// hasRows reports whether a table has rows.
func (d *deployment) hasRows(ctx context.Context, table string) (bool, error) {
	rows, err := sqltable.Strings(ctx, sqltable.Standard(d.DB), 1, "SELECT 'x' FROM "+d.Dialect.Quote(table)+" LIMIT 1")
	if err != nil {
		return false, fmt.Errorf("look for another service's rows in the table %s: %w", table, err)
	}
	return len(rows) > 0, nil
}

func renamed(table, owner string) error {
	return fmt.Errorf("the table %s belongs to the service %q, and under a new name the whole log would be applied to it again: keep that Name; or use another table, or another database", table, owner)
}

var (
	sqlComment  = regexp.MustCompile(`(?s)--[^\n]*|/\*.*?\*/`)
	createTable = regexp.MustCompile(`\bcreate\s+(?:unlogged\s+)?table\s+(?:if\s+not\s+exists\s+)?(?:\w+\.)?(\w+)([^;]*)`)
	insertInto  = regexp.MustCompile(`\binto\s+(?:\w+\.)?(\w+)`)
	selects     = regexp.MustCompile(`\bselect\b`)
	sqlQuotes   = strings.NewReplacer(`"`, "", "`", "")
)

// createdBy returns the tables that some statements create, in lower case. Those that they leave empty are true.
func createdBy(statements []string) map[string]bool {
	all := map[string]bool{}
	for _, statement := range statements {
		code := sqlQuotes.Replace(strings.ToLower(sqlComment.ReplaceAllString(statement, " ")))
		for _, m := range createTable.FindAllStringSubmatch(code, -1) {
			all[m[1]] = !selects.MatchString(m[2])
		}
		for _, m := range insertInto.FindAllStringSubmatch(code, -1) {
			if all[m[1]] {
				all[m[1]] = false
			}
		}
	}
	return all
}
