package report

import "context"

// Difference is a place where a report can differ from its SELECT, such as by the time zone of a database.
type Difference struct {
	Report string
	Text   string // with the place and a remedy
	Null   bool   // the report has nulls there, and later wrong rows
}

// Activate notes that the instance is active until ctx ends.
func (s *Site) Activate(ctx context.Context) {
	s.activations.Add(1)
	context.AfterFunc(ctx, func() { s.activations.Add(-1) })
}

// StandsBy reports whether the instance must leave the SQL views and the reports of other programs as they are.
func (s *Site) StandsBy() bool { return !s.Migrating && s.activations.Load() == 0 }
