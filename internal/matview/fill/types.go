package fill

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// RefusedError means that a view can't be kept as it is written.
type RefusedError struct {
	View, Text string
}

func (e *RefusedError) Error() string { return "view " + e.View + ": " + e.Text }

// SelectError means that the database refuses the SELECT of a view.
type SelectError struct {
	View string
	Err  error
}

func (e *SelectError) Error() string { return "view " + e.View + ": " + e.Err.Error() }

func (e *SelectError) Unwrap() error { return e.Err }

// CheckTypes asks the database whether the compiler has guessed the types of the views right. If not,
// the error is a [*RefusedError]. The tables of the steps must exist, and need no rows. selects has
// the plain SELECT of each view.
func (f *Filler) CheckTypes(ctx context.Context, selects map[string]string) error {
	if f.Dialect == sqldialect.SQLite { // its values have types, but its expressions don't
		return nil
	}
	for _, s := range f.Plan.Steps {
		if err := f.checkStepTypes(ctx, s); err != nil {
			return err
		}
	}
	for _, view := range f.Plan.Views {
		if err := f.checkViewTypes(ctx, view, selects[view.Name]); err != nil {
			return err
		}
	}
	return nil
}

func wrongGuess(view, what string) error {
	return &RefusedError{View: view, Text: what + ": cast it to another type, or " + sqltree.Unmaterialize}
}

func (f *Filler) checkStepTypes(ctx context.Context, s *ivm.Step) error {
	if len(s.Assumptions) == 0 {
		return nil
	}
	views := strings.Join(s.Views, " and ")
	found, err := sqlcatalog.On(sqltable.Standard(f.DB), f.Dialect).Columns(ctx, "", s.Tables[0])
	if err != nil {
		return fmt.Errorf("look at the types of the materialized view %s: %w", views, err)
	}
	for _, a := range s.Assumptions {
		i := slices.IndexFunc(found, func(c sqlcatalog.Column) bool { return c.Name == a.Column })
		if i < 0 {
			continue
		}
		if is := &found[i]; !a.Holds(is.Base, is.CollationID) {
			has := strings.TrimSpace(is.Declared + " " + is.CollationID)
			return wrongGuess(views, fmt.Sprintf("%s must be %s, but has the type %s", a.Expression, a.Needs, has))
		}
	}
	return nil
}

// checkViewTypes compares the columns that readers get with those of the plain SELECT.
func (f *Filler) checkViewTypes(ctx context.Context, view *ivm.View, query string) error {
	wanted, err := plain.Probe(ctx, f.DB, query)
	if err != nil {
		return &SelectError{View: view.Name, Err: err}
	}
	shown, err := plain.Probe(ctx, f.DB, view.Select)
	if err != nil {
		return fmt.Errorf("look at the types of the materialized view %s: %w", view.Name, err)
	}
	if len(shown) != len(wanted) {
		text := fmt.Sprintf("it would have %d columns, but its SELECT has %d: name the columns instead of *", len(shown), len(wanted))
		return &RefusedError{View: view.Name, Text: text}
	}
	compared := []ivm.Class{ivm.ExactNumber, ivm.Float, ivm.Text, ivm.Time}
	for i, column := range shown {
		is := ivm.ClassOf(column.DatabaseTypeName())
		want := ivm.ClassOf(wanted[i].DatabaseTypeName())
		if is != want && slices.Contains(compared, is) && slices.Contains(compared, want) {
			return wrongGuess(view.Name, fmt.Sprintf("column %s would be %s, but is %s in its SELECT", column.Name(), is, want))
		}
	}
	return nil
}
