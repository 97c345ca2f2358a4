package report

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// Published returns the digest of each report that SQL readers of a database have. db may be nil.
func (s *Site) Published(ctx context.Context, db *sql.DB) (map[string]string, error) {
	if db == nil {
		return nil, nil
	}
	conn := sqltable.Standard(db)
	state := s.State(conn)
	if readable, err := sqlcatalog.On(conn, s.Dialect).Readable(ctx, state.NamesTable); err != nil || !readable {
		return nil, err
	}
	return state.Views(ctx)
}

// Preview asks a database about the reports of a program that has not started. It writes nothing.
type Preview struct {
	Schema string

	site     *Site
	db       *sql.DB
	standIns []plain.View
	reports  []plain.View
}

// Preview returns a preview in a database. exists reports whether that has a table with the program's columns.
// A row of NULLs stands in for each other table.
func (s *Site) Preview(ctx context.Context, db *sql.DB, exists func(*model.Table) bool) (_ *Preview, err error) {
	p := &Preview{site: s, db: db}
	for _, t := range s.Program.Tables {
		if !exists(t) {
			p.standIns = append(p.standIns, standIn(t.In(s.Dialect)))
		}
	}
	for _, r := range s.Program.Reports {
		p.reports = append(p.reports, plain.View{Name: r.Name, SQL: plain.WrapDocuments(s.Dialect, r.Query.SQL())})
	}
	p.Schema, err = sqlcatalog.On(sqltable.Standard(db), s.Dialect).Schema(ctx)
	return p, err
}

func standIn(t *sqltable.Table) plain.View {
	var columns []string
	for i, c := range t.Columns {
		null := plain.Null(t.Dialect, c.Type.Kind, t.Dialect.TypeOf(t.Limited(i)))
		columns = append(columns, null+" AS "+t.Dialect.Quote(c.Name))
	}
	return plain.View{Name: t.Name, SQL: "SELECT " + strings.Join(columns, ", ") + " LIMIT 0"} // MySQL would evaluate a row
}

// Probe lets the database check the SELECT of the program's i-th report. An error is not certain if a stand-in
// may be its cause: a stand-in has no key or schema, and on MySQL only similar types.
func (p *Preview) Probe(ctx context.Context, i int) (certain bool, _ error) {
	v := p.reports[i]
	with := v.Reads(slices.Concat(p.standIns, p.reports[:i]))
	_, err := plain.Probe(ctx, p.db, plain.Bind(p.site.Dialect, p.Schema, with, v))
	if err == nil {
		return true, nil
	}
	const ungrouped, noTable = "42803", "42P01"
	state := sqltable.SQLState(err)
	doubtful := p.site.Dialect == sqldialect.MySQL || state == ungrouped || state == noTable
	standsIn := slices.ContainsFunc(with, func(v plain.View) bool { return slices.Contains(p.standIns, v) })
	return !standsIn || !doubtful, fmt.Errorf("report %s: the database refuses its SELECT: %w", v.Name, err)
}

// CheckReaders returns an [sqlviews.ErrNeeded] if a reader's own view would break. was and wanted are the
// digests before and after the deploy. prefix is that of the names which the readers use.
func (p *Preview) CheckReaders(ctx context.Context, prefix string, was, wanted map[string]string) error {
	future := slices.Concat(p.standIns, p.reports)
	var c sqlviews.Change
	for _, name := range slices.Sorted(maps.Keys(was)) {
		c.Followers = append(c.Followers, name, p.site.ReaderPrefix+name)
		i := slices.IndexFunc(p.reports, func(v plain.View) bool { return v.Name == name })
		switch {
		case i < 0:
			c.Gone = append(c.Gone, prefix+name)
		case was[name] == wanted[name], !p.accepts(ctx, i):
			continue
		case prefix != "":
			future = append(future, plain.View{Name: prefix + name, SQL: "SELECT * FROM " + p.site.Dialect.Quote(name)})
		}
		c.Locks = append(c.Locks, prefix+name)
	}
	return sqlviews.Publisher{DB: p.db, Dialect: p.site.Dialect}.CheckReaders(ctx, &c, future)
}

func (p *Preview) accepts(ctx context.Context, i int) bool {
	_, err := p.Probe(ctx, i)
	return err == nil
}
