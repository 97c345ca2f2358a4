// Package tableuse keeps a view with handlers from using a table that breaks its guarantees.
//
// Only the tables that the view's statements name count. The view remembers those, so a later start is refused if one
// of them has got a flaw. A table with a flaw that the view has not used yet is refused at its first use: by a
// context, by the dry run of a kind's first transaction, or by a batch of a view that has never served. A batch of a
// view that has served is never stopped. It raises an alarm instead.
package tableuse

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// Options describe a view.
type Options struct {
	DB     driver.Marks
	View   viewstate.View
	Logger *slog.Logger

	Seeded, Unchecked []string // as in applier.Options
}

// Tables is what an instance knows about the tables of its view. All names are in lower case. Its methods may be
// called concurrently.
type Tables struct {
	Options

	isView    map[string]bool  // has all tables and SQL views of the schema at the start
	flaws     map[string]error // why a table must not be used
	filled    []string         // they must not be written, because their rows don't come from the log
	permanent []string         // a rollback does not undo their changes

	adopted atomic.Bool // the view begins after a mark, so the rows are its own
	served  atomic.Bool
	raised  sync.Map // the subjects of its alarms

	statements Cache[*statement]

	mu       sync.Mutex
	facts    viewstate.KindFacts
	unstored viewstate.KindFacts
	changed  chan struct{} // readable if there are unstored facts
}

// problem returns why a statement must not be executed.
func (t *Tables) problem(s *statement) error {
	for _, table := range s.named {
		if flaw := t.flaws[table]; flaw != nil {
			return flaw
		}
	}
	for _, table := range s.written {
		if slices.Contains(t.filled, table) && !t.adopted.Load() {
			return &Error{fmt.Sprintf("the table %s had rows before the view's first transaction, and a rebuild would lose them: "+
				"import them as events into an empty table; if the migrations put them there, add the table to Options.SeededTables", table)}
		}
	}
	return nil
}

// Error says why a table must not be used. It has no values of rows.
type Error struct{ text string }

// Refusal returns an [Error] with a text.
func Refusal(text string) error { return &Error{text} }

func (e *Error) Error() string { return e.text }

// FaultCode implements applier.Coded.
func (e *Error) FaultCode() (code, text string) { return "unsafe table", e.text }

// HasProblems reports whether some table of the schema must not be used.
func (t *Tables) HasProblems() bool { return len(t.flaws)+len(t.filled) > 0 }

// Adopt says that the rows of all tables come from the log.
func (t *Tables) Adopt() {
	t.adopted.Store(true)
	t.put(viewstate.KindFact{Fact: viewstate.Filled}, "[]")
}

// Check returns why a statement of a dry run must not be executed. undone reports whether a rollback undoes it.
func (t *Tables) Check(text string) (undone bool, _ error) {
	s := t.parse(text)
	permanent := func(table string) bool { return slices.Contains(t.permanent, table) }
	return !slices.ContainsFunc(s.written, permanent), t.refuse(t.problem(s))
}

// refuse returns a problem, and shows it in the status until the next start.
func (t *Tables) refuse(err error) error {
	if err != nil {
		t.put(viewstate.KindFact{Fact: viewstate.Refusing}, err.Error())
	}
	return err
}

// Query returns why a query of a context must not be executed. Otherwise it notes the tables.
func (t *Tables) Query(text string) error {
	s := t.parse(text)
	if s.noted.Load() && !t.HasProblems() {
		return nil
	}
	if len(s.written) > 0 { // the snapshot refuses it, and says why
		return nil
	}
	if err := t.refuse(t.problem(s)); err != nil {
		return err
	}
	t.note(s)
	return nil
}

// Apply is like Query, for a statement of a batch. It is a guard.Watcher.
func (t *Tables) Apply(_ context.Context, text string, _ []any) error {
	s := t.parse(text)
	if s.noted.Load() {
		return nil
	}

	err := t.problem(s)
	if err != nil && !t.served.Load() {
		return driver.WithClass(driver.ClassConfiguration, err)
	}
	if err != nil {
		t.Raise(err.Error(), "A handler uses a table that is not safe, because "+err.Error()+".")
	}
	t.note(s)
	return nil
}

func (t *Tables) note(s *statement) {
	for _, table := range s.named {
		t.put(viewstate.NamedTable(table), table)
	}
	for _, table := range s.written {
		t.put(viewstate.WrittenTable(table), table)
	}
	s.noted.Store(true)
}

// OnlyHandlersWrite reports whether a query reads tables, and handlers are known to write all of them. What an SQL view
// reads is not known, so it counts as such a table.
func (t *Tables) OnlyHandlersWrite(ctx context.Context, text string) (bool, error) {
	stored, err := t.readFacts(ctx) // another instance may have applied everything
	if err != nil {
		return false, err
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	maps.Copy(stored, t.facts)
	named := t.parse(text).named
	foreign := func(table string) bool {
		_, written := stored[viewstate.WrittenTable(table)]
		return !written && !t.isView[table]
	}
	return len(named) > 0 && !slices.ContainsFunc(named, foreign), nil
}
