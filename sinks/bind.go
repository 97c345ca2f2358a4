package sinks

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/binding"
	"github.com/waltz-log/waltz/sinks/internal/tables"
)

// ErrCaptured means that a method is not for a sink whose source is captured.
var ErrCaptured = errors.New("the sink reads a captured database")

var errNoMigration = fmt.Errorf("%w, so it creates its tables itself, again for each new copy: let its user create tables, and print them without --format goose", ErrCaptured)

// Captured reports whether the views read the tables of a PostgreSQL database: the file has source.postgres
// or source.capture.
func (s *Sink) Captured() bool { return s.source != nil }

// Postgres returns the address of the captured database, or "". It may have a secret.
func (s *Sink) Postgres() string {
	if !s.Captured() {
		return ""
	}
	return cmp.Or(s.options.Postgres, s.file.Source.Postgres.Value)
}

// Capture returns the name of the capture that the sink reads, or "".
func (s *Sink) Capture() string {
	if !s.Captured() {
		return ""
	}
	return cmp.Or(s.file.Source.Capture.Value, s.Name())
}

// OwnsCapture reports whether the sink captures its source itself. If not, waltz log capture does.
func (s *Sink) OwnsCapture() bool { return s.Captured() && s.file.Source.Capture.Value == "" }

// SourceNeeds says what some sinks need of a captured database.
type SourceNeeds struct {
	files     binding.Files
	temporary bool
}

// NeedsOf returns what those of some sinks need whose source is captured.
func NeedsOf(sinks ...*Sink) SourceNeeds {
	var n SourceNeeds
	for _, s := range sinks {
		if s.Captured() {
			n.files = append(n.files, s.source)
			d, err := dialectOf(s.options.DB)
			n.temporary = n.temporary || err == nil && d != sqldialect.PostgreSQL
		}
	}
	return n
}

// Tables returns the names of the tables, as the SELECTs write them.
func (n SourceNeeds) Tables() []capture.TableName { return n.files.Tables() }

// Temporary reports whether the source must compile SELECTs as temporary views, because a target is not PostgreSQL.
func (n SourceNeeds) Temporary() bool { return n.temporary }

// Of returns the tables and columns of a catalog that the sinks use. If some are missing or can't be
// captured, it returns the others, and an error with the [Mistakes] of each file.
func (n SourceNeeds) Of(c *capture.Catalog) ([]capture.Need, error) { return n.files.Needs(c) }

// unbound reports whether the source is captured, and the sink does not know its mirrors.
func (s *Sink) unbound() bool { return s.Captured() && s.binding == nil }

// needsBinding returns an error with a remedy if the sink is unbound.
func (s *Sink) needsBinding(remedy string) error {
	if s.unbound() {
		return fmt.Errorf("%w, %s", ErrCaptured, remedy)
	}
	return nil
}

// bound returns a version of a captured sink as an ordinary sink, whose tables are the mirrors of a binding.
// The error is [Mistakes], or wraps [binding.ErrOutdated] or [ErrNoDatabase].
func (s *Sink) bound(b *binding.Binding, version int) (*Sink, error) {
	d, err := dialectOf(s.options.DB)
	if err != nil {
		return nil, err
	}
	compiled, err := s.source.Compile(s.written, b, version, d)
	if err != nil {
		return nil, err
	}
	bound := *s
	bound.binding = b
	bound.compiled = compiled
	bound.rules = compiled.Rules
	bound.plans = new(tables.Plans)
	bound.keeper = new(upkeep.Keeper)
	bound.seen = new(atomic.Pointer[tables.ViewStates])
	l := s.source.Mistakes()
	bound.checkLimits(l, d)
	if l.Err() == nil {
		bound.checkMaterialized(l)
	}
	if err := l.Err(); err != nil {
		return nil, err
	}
	bound.warnings = l.All()
	return &bound, nil
}
