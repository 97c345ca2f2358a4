package values

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// Options describe a view with values.
type Options struct {
	DB       driver.Marks
	View     viewstate.View
	Instance string
	Logger   *slog.Logger
	Client   *waltz.Client // nil if the log has only one partition

	Declared []*Declaration
	// Functions has the names of the kinds and of the functions that change each value.
	Functions map[*Declaration][]Function
}

// Set has the values of one view. Its methods may be called concurrently.
type Set struct {
	Options
	Tables []*Table
	*Lease

	opened *layout // as Open has found it
}

// Open finds the values in the database. Its error names a mistake in a declaration.
func Open(ctx context.Context, o Options) (s *Set, err error) {
	s = &Set{Options: o}
	_, dialect := o.DB.Pool()
	for _, declared := range o.Declared {
		same := func(t *Table) bool { return strings.EqualFold(t.Table, declared.Table) }
		if slices.ContainsFunc(s.Tables, same) {
			return nil, fmt.Errorf("two values have the table %s: make one value of a struct, or give each a table", declared.Table)
		}
		t, err := bind(ctx, s.catalog(), dialect, declared)
		if err != nil {
			return nil, fmt.Errorf("the value of the table %s: %w", declared.Table, err)
		}
		t.Client = o.Client
		s.Tables = append(s.Tables, t)
	}

	if s.opened, err = s.inspect(ctx); err != nil {
		return nil, err
	}
	if s.opened.hidden {
		o.Logger.Warn("the view writes its values after each transaction, which is slow, because its user can't see whether tables have triggers: grant it TRIGGER on the database")
	}
	s.Lease = newLease(s)
	return s, nil
}

func (s *Set) catalog() sqlcatalog.Catalog {
	pool, dialect := s.DB.Pool()
	return sqlcatalog.On(sqltable.Standard(pool), dialect)
}

// Table returns the table of a declared value.
func (s *Set) Table(d *Declaration) (*Table, error) {
	for _, t := range s.Tables {
		if t.Declaration == d {
			return t, nil
		}
	}
	return nil, errUnknown(d)
}

func errUnknown(d *Declaration) error {
	return fmt.Errorf("the value of the table %s is not known here: pass Open a handler from its method On, and pass Get the context that Waltz has given to your function", d.Table)
}

// Reader reads values for a transaction context, a snapshot or a handler.
type Reader interface {
	Table(d *Declaration) (*Table, error)
	Get(ctx context.Context, k Key) (rowtype.Row, error)
}

type readerKey struct{}

// WithReader returns the context for a function that may read values.
func WithReader(ctx context.Context, r Reader) context.Context {
	return context.WithValue(ctx, readerKey{}, r)
}

// Find returns the reader of a context, and the table of a value.
func Find(ctx context.Context, d *Declaration) (Reader, *Table, error) {
	r, has := ctx.Value(readerKey{}).(Reader)
	if !has {
		return nil, nil, errUnknown(d)
	}
	t, err := r.Table(d)
	return r, t, err
}
