package tableuse

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/rowsecurity"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// Open inspects the schema. It returns an error if the view has used a table with a flaw, or may have.
func Open(ctx context.Context, o Options) (*Tables, error) {
	o.Seeded = xslices.Map(o.Seeded, strings.ToLower)
	o.Unchecked = xslices.Map(o.Unchecked, strings.ToLower)
	t := &Tables{Options: o, isView: map[string]bool{}, flaws: map[string]error{}, unstored: viewstate.KindFacts{}, changed: make(chan struct{}, 1)}

	pool, dialect := o.DB.Pool()
	catalog := sqlcatalog.On(sqltable.Standard(pool), dialect)
	relations, err := catalog.Relations(ctx)
	if err != nil {
		return nil, err
	}
	var tables []string
	for _, r := range relations {
		if strings.HasPrefix(r.Name, "waltz_") {
			continue
		}
		t.isView[strings.ToLower(r.Name)] = r.View
		if !r.View {
			tables = append(tables, r.Name)
		}
	}

	flaws, err := catalog.Flaws(ctx)
	if err != nil {
		return nil, err
	}
	hiding, err := hidingTables(ctx, pool, dialect, tables)
	if err != nil {
		return nil, err
	}
	t.addFlaws(slices.Concat(flaws, hiding))

	if t.facts, err = t.readFacts(ctx); err != nil {
		return nil, err
	}
	if t.facts.Has(0, viewstate.Refusing) {
		t.put(viewstate.KindFact{Fact: viewstate.Refusing}, "")
	}
	if err := t.findFilled(ctx, tables); err != nil {
		return nil, err
	}
	return t, t.refuseUsed(ctx)
}

func (t *Tables) addFlaws(all []sqlcatalog.Flaw) {
	for _, f := range all {
		table := strings.ToLower(f.Table)
		if f.Permanent {
			t.permanent = append(t.permanent, table)
		}
		if _, own := t.isView[table]; own && !slices.Contains(t.Unchecked, table) {
			const text = "the table %s is not safe for a view: %s; put that into a migration, so that a rebuild has it too, and start the program again; if the view does not use the table, or is safe in spite of that, add it to Options.UncheckedTables"
			t.flaws[table] = &Error{fmt.Sprintf(text, f.Table, f.Text)}
		}
	}
}

// hidingTables returns those of some tables whose row security may hide rows from the user.
func hidingTables(ctx context.Context, pool *sql.DB, d sqldialect.Dialect, tables []string) (all []sqlcatalog.Flaw, _ error) {
	tables = slices.Clone(tables)
	for d == sqldialect.PostgreSQL {
		var table, user string
		err := sqltable.InTransaction(ctx, pool, func(tx sqltable.Conn) (err error) {
			table, user, err = rowsecurity.Hiding(ctx, tx, tables)
			return err
		})
		if err != nil || table == "" {
			return all, err
		}

		const form = "row security may hide rows from %s: run ALTER TABLE %s DISABLE ROW LEVEL SECURITY, or, %s"
		text := fmt.Sprintf(form, user, d.Quote(table), rowsecurity.RemedyFor(d.Quote(table), d.Quote(user)))
		if !slices.Contains(tables, table) { // it is one of Waltz's own
			return nil, errors.New(text)
		}
		all = append(all, sqlcatalog.Flaw{Table: table, Text: text})
		tables = slices.DeleteFunc(tables, func(name string) bool { return name == table })
	}
	return nil, nil
}

// findFilled finds the tables whose rows are older than the view.
func (t *Tables) findFilled(ctx context.Context, tables []string) error {
	begun, err := t.hasBegun(ctx)
	if err != nil {
		return err
	}
	var known []string
	_ = json.Unmarshal([]byte(t.facts[viewstate.KindFact{Fact: viewstate.Filled}]), &known) // it fails if there is no such fact

	for _, table := range tables {
		name := strings.ToLower(table)
		_, written := t.facts[viewstate.WrittenTable(name)]
		if slices.Contains(t.Seeded, name) || begun && (written || !slices.Contains(known, name)) {
			continue
		}
		// A lasting refusal by the database stops nothing, because the table may be another program's.
		hasRows, err := t.hasRows(ctx, table)
		if fault, known := t.DB.Fault(err); err != nil && (!known || fault.Class.Transient()) {
			return fmt.Errorf("check whether the table %s has rows: %w", table, err)
		}
		if hasRows {
			t.filled = append(t.filled, name)
		}
	}
	if begun {
		return nil
	}

	begun, err = t.hasBegun(ctx)
	if begun { // another instance has been faster, and the rows may be its own
		t.filled = slices.DeleteFunc(t.filled, func(name string) bool { return !slices.Contains(known, name) })
		return nil
	}
	list, _ := json.Marshal(t.filled) // names can't fail
	t.put(viewstate.KindFact{Fact: viewstate.Filled}, string(list))
	return err
}

// hasRows reports whether the user can see a row of a table.
func (t *Tables) hasRows(ctx context.Context, table string) (bool, error) {
	pool, dialect := t.DB.Pool()
	conn := sqltable.Standard(pool)
	if readable, err := sqlcatalog.On(conn, dialect).Readable(ctx, table); err != nil || !readable {
		return false, err
	}
	rows, err := sqltable.Strings(ctx, conn, 1, "SELECT 1 FROM "+dialect.Quote(table)+" LIMIT 1")
	return len(rows) > 0, err
}

// hasBegun reports whether the view has passed a transaction.
func (t *Tables) hasBegun(ctx context.Context) (begun bool, _ error) {
	err := t.DB.ReadState(ctx, func(s viewstate.Store) error {
		marks, err := s.Marks(ctx, t.View)
		begun = slices.ContainsFunc(marks, func(m viewstate.Mark) bool { return m.HighWaterMark != waltz.None })
		return err
	})
	return begun, err
}

// refuseUsed returns the flaws of the tables that the view has used. If an earlier release of Waltz has filled it,
// that may be any table.
func (t *Tables) refuseUsed(ctx context.Context) error {
	unknown := !t.facts.Has(0, viewstate.Filled) && !t.facts.Has(0, viewstate.Served)
	if unknown {
		begun, err := t.hasBegun(ctx)
		if err != nil {
			return err
		}
		unknown = begun
	}

	var refusals []error
	for _, table := range slices.Sorted(maps.Keys(t.flaws)) {
		if _, used := t.facts[viewstate.NamedTable(table)]; used || unknown {
			refusals = append(refusals, t.flaws[table])
		}
	}
	if unknown || t.facts.Has(0, viewstate.Served) {
		t.MarkServed()
	}
	return errors.Join(refusals...)
}
