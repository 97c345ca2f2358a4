package sourcetypes

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/plain"
)

// Views are the SELECTs of a sink, with what they read.
type Views struct {
	Database capture.Database
	Mirrors  []Mirror
	Selects  []Select // each may read those before it
}

// Mirror is the copy of some columns of a table.
type Mirror struct {
	Name    string // by which the rewritten SELECTs read it
	Table   *capture.Table
	Columns []MirrorColumn
}

// MirrorColumn is a column of a [Mirror].
type MirrorColumn struct {
	Name   string // by which the rewritten SELECTs read it
	Source *capture.Column
}

// Select is the query of a view.
type Select struct {
	View      string
	Original  string // as the user wrote it
	Rewritten string // it reads the mirrors

	Materialized bool
	Objects      []*capture.Object // that it names
}

// Written returns the view as the user wrote it.
func (s Select) Written() plain.View { return plain.View{Name: s.View, SQL: s.Original} }

// Problem is a reason why a view would not have the result of its SELECT on the source.
type Problem struct {
	View   string // "" if it concerns no single view
	Offset int    // in the bytes of the original SELECT, or -1
	Text   string // with a remedy

	Mirror string // "" unless it concerns a column of a mirror
	Column int    // the number of that column
}

// Check asks a target what would give another result there than on the source. For SQLite and MySQL, it asks
// only the source. It creates objects in a transaction that it rolls back, and needs no mirror to exist.
//
// source is an ordinary connection, on which the SELECTs are described, but not run. It may be nil, which is a
// problem unless the target is PostgreSQL.
func (t Target) Check(ctx context.Context, target *sql.DB, source *pgx.Conn, views Views) ([]Problem, error) {
	if t.Dialect != postgres {
		return t.checkForeign(ctx, source, views)
	}
	tx, err := target.BeginTx(ctx, nil)
	if err != nil {
		return nil, fmt.Errorf("check the views in the target: %w", err)
	}
	defer func() { _ = tx.Rollback() }() // nothing is to stay
	// With names of its own, a check waits for no other one, and for no sink.
	c := &checker{Views: views, trial: trial{tx: tx, Target: Target{Dialect: postgres, Sink: rand.Text()}}, sink: t, source: source}
	if err := c.run(ctx); err != nil {
		return nil, fmt.Errorf("compare the meaning of the views in source and target: %w", err)
	}
	return c.problems, nil
}

// checker has the state of one [Target.Check].
type checker struct {
	Views
	trial
	sink   Target    // whose names the SELECTs have
	source *pgx.Conn // may be nil

	settings settings          // of the target
	differs  map[uint32]string // for the target's collations that are not the source's: how they differ, with a remedy
	problems []Problem
}

func (c *checker) run(ctx context.Context) error {
	if err := c.checkDatabase(ctx); err != nil {
		return err
	}
	for _, m := range c.Mirrors {
		if err := c.checkMirror(ctx, m); err != nil {
			return err
		}
	}
	if len(c.problems) > 0 {
		return nil
	}
	for i := range c.Selects {
		if err := c.checkSelect(ctx, i); err != nil {
			return err
		}
	}
	return nil
}

func (c *checker) checkSelect(ctx context.Context, i int) error {
	s := c.Selects[i]
	query := plain.View{Name: s.View, SQL: s.Rewritten}
	if slices.ContainsFunc(c.Selects[:i], func(before Select) bool { return query.Mentions(before.View) && !c.has(before.View) }) {
		return nil // it reads a view that the target has refused
	}
	known := len(c.problems)
	var err error
	if query.SQL, err = c.tryObjects(ctx, s); err != nil || len(c.problems) > known {
		return err
	}
	v, refused, err := c.compile(ctx, query)
	if err != nil {
		return err
	}
	if refused != nil {
		c.report(s, spot{word: refused.word}, "the target refuses the SELECT: %s%s", c.readable(refused.message), refused.remedy(remedyFor(refused.code)))
		return nil
	}
	c.checkCollations(s, v)
	c.checkSession(s, v)
	c.checkZone(s, v)
	c.checkSettings(s, v)
	c.checkEncoding(s, v)
	if err := c.checkLiterals(ctx, s, v); err != nil {
		return err
	}
	if err := c.checkObjects(ctx, s, v); err != nil {
		return err
	}
	if c.source == nil {
		return nil
	}
	return c.checkSource(ctx, i, v)
}

func (c *checker) report(s Select, at spot, format string, args ...any) {
	p := Problem{View: s.View, Offset: at.offsetIn(s.Original), Text: fmt.Sprintf(format, args...)}
	c.problems = xslices.AppendNew(c.problems, p)
}

// refuse reports a problem of the target or of a mirror.
func (c *checker) refuse(format string, args ...any) {
	c.problems = append(c.problems, Problem{Offset: -1, Text: fmt.Sprintf(format, args...)})
}
