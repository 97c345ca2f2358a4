package report

import (
	"context"
	"database/sql"

	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// Compiler is a further interface of each [Query]. Query and Keeper are part of the public API, so they can't get methods.
type Compiler interface {
	// Views compiles all reports of a site, and returns the SQL views that they would have in a schema. It does no I/O.
	Views(s *Site, schema string) ([]sqlviews.View, error)
	// Differences says where the reports differ from what their SELECTs give the readers of a database, which may be nil.
	Differences(ctx context.Context, s *Site, schema string, db *sql.DB) ([]Difference, error)
}

// Difference is a place where a report can differ from its SELECT, such as by the time zone of a database.
type Difference struct {
	Report string
	Text   string // with the place and a remedy
	Null   bool   // the report has nulls there, and later wrong rows
}

// Readiness is a further interface of each [Keeper].
type Readiness interface {
	// Awaited says for which report a new instance must wait, or returns "". raises says that the instance
	// would fence the serving release.
	Awaited(ctx context.Context, raises bool) (reason string, _ error)
}

// Activate notes that the instance is active until ctx ends.
func (s *Site) Activate(ctx context.Context) {
	s.activations.Add(1)
	context.AfterFunc(ctx, func() { s.activations.Add(-1) })
}

// StandsBy reports whether the instance must leave the SQL views and the reports of other programs as they are.
func (s *Site) StandsBy() bool { return !s.Migrating && s.activations.Load() == 0 }
