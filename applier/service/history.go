package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/waltz-log/waltz/admission"
	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/history"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/preflight"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/replay"
)

// Step is an event in the history of a row.
type Step[R any] struct {
	Position Position `json:"position"`
	Kind     string   `json:"kind"`
	Event    any      `json:"event"`   // a value of the kind's Go type; nil if it can't be decoded
	Before   *R       `json:"before"`  // nil if there was no row
	After    *R       `json:"after"`   // likewise
	Changed  []string `json:"changed"` // the names of columns
	Cause    string   `json:"cause"`   // for people, such as "fee, after 0:17 bounced"
	ByHand   bool     `json:"by_hand"` // it comes from [Commit], since Waltz 0.7.0

	// DeadLetter and Pending say that the table has not applied the event, so After equals Before.
	DeadLetter bool `json:"dead_letter"` // also if it was discarded, or waits behind a dead letter
	Pending    bool `json:"pending"`     // the table has not reached it yet
	// Void says that an operator has declared the event void. DeadLetter is true, too, once the table has met that record.
	Void bool `json:"void,omitempty"`
	// Doubt says why the table may have held another row. Such a history ends with [ErrInexact].
	Doubt string `json:"doubt,omitempty"`
}

// ErrInexact ends a history whose last row differs from the table, or that has a [Step.Doubt].
var ErrInexact = history.ErrInexact

// historiesMax is how many histories an instance reads at a time, so that they leave room for its decisions.
const historiesMax = 2

// History returns the events that have changed a row, the oldest first, each with the row before and after it. The
// rows are those of this [Options.Version]. Sealed values stay sealed, but an event may name other people's rows.
//
// History scans the row's whole partition, so it is for support staff, and not for a customer's page. An instance reads
// two histories at a time, and refuses more with [CodeUnavailable]. A decision can't read one.
//
// At the end, History compares its result with the table: see [ErrInexact]. A loop that stops early skips that check.
func (t *Table[K, R]) History(ctx context.Context, s *Service, key K) iter.Seq2[Step[R], error] {
	unpack := func(u *model.Use, packed rowtype.Row) (R, error) {
		row, _, err := t.unpack(u, packed)
		return row, err
	}

	return iterate(func(visit func(Step[R]) error) error {
		in := s.current()
		u, err := t.use(key)
		if err := cmp.Or(in.program.CheckDeclared(&t.table), err); err != nil {
			return err
		}
		if d, _ := in.decider.enclosing(ctx); d != nil {
			return errors.New("a decision can't read a history, because no lock protects it: keep what the decision needs in a table")
		}

		defer in.histories.Add(-1)
		if in.histories.Add(1) > historiesMax {
			return fmt.Errorf("%w: the instance is reading %d histories already", admission.ErrOverloaded, historiesMax)
		}
		if err := s.CatchUp(ctx); err != nil {
			return err
		}

		o := replay.Options{Service: in.name, Program: in.program, Fence: in.checks.Terms.Number, Version: in.checks.Version}
		o.Snapshot = func(ctx context.Context, read func(context.Context, model.View) error) error {
			return in.tables.Borrow(ctx, func() error { return in.tables.AnySnapshot(ctx, read) })
		}
		return readHistory(ctx, in.historyOf(o, u), HistoryQuery{}, unpack, visit)
	})
}

// HistoryQuery names a row for [History].
type HistoryQuery struct {
	Table string
	Key   []string // a text for each column of the key

	Select func(Position) bool // chooses the steps to return; nil: all
	Last   bool                // return only the last of them
}

// History is like [Table.History], for a tool. It opens no instance, and writes nothing. A row has the text of each
// column that is not null.
func History(ctx context.Context, o Options, q HistoryQuery, all ...Event) iter.Seq2[Step[map[string]string], error] {
	unpack := func(u *model.Use, packed rowtype.Row) (map[string]string, error) { return rowAsTexts(u, packed), nil }

	return iterate(func(visit func(Step[map[string]string]) error) error {
		c, err := newCandidate(ctx, o, all, nil)
		if err != nil {
			return err
		}

		u, err := history.FindRow(c.program, q.Table, q.Key)
		if err == nil {
			err = preflight.WithTables(ctx, c.forChecks(), func(o replay.Options) error {
				return readHistory(ctx, c.historyOf(o, u), q, unpack, visit)
			})
		}
		return errors.Join(err, c.log.Close())
	})
}

func (e *environment) historyOf(o replay.Options, u model.Use) history.Query {
	o.Reorders = e.reorders
	return history.Query{Options: o, Log: e.log, Logger: e.logger.Logger, Row: u, Partition: e.partitioner.Of(&u)}
}

// readHistory passes the wanted steps to visit. Only they get their causes, which may cost a read each.
func readHistory[R any](ctx context.Context, q history.Query, wanted HistoryQuery, unpack func(*model.Use, rowtype.Row) (R, error), visit func(Step[R]) error) error {
	narrator := history.NewNarrator(ctx, &q)
	tell := func(s *replay.Step) (err error) {
		c := &s.Committed
		step := Step[R]{
			Position: positionOf(c), Kind: narrator.Kind(c.Header), Event: s.Event, Changed: []string{},
			ByHand: c.Took(model.ByHandLock()), DeadLetter: s.DeadLetter, Void: s.Void, Pending: s.Pending, Doubt: s.Doubt,
		}
		if s.Before != s.After {
			step.Changed = q.Row.Of.Table.Rows.Changed(step.Changed, s.Before, s.After)
		}

		step.Cause, err = narrator.Cause(ctx, c)
		if err == nil && s.Before != rowtype.Missing {
			step.Before = new(R)
			*step.Before, err = unpack(&q.Row, s.Before)
		}
		if err == nil && s.After != rowtype.Missing {
			step.After = new(R)
			*step.After, err = unpack(&q.Row, s.After)
		}
		if err != nil {
			return err
		}
		return visit(step)
	}

	var last *replay.Step
	err := history.Read(ctx, q, func(s *replay.Step) error {
		switch {
		case wanted.Select != nil && !wanted.Select(positionOf(&s.Committed)):
		case wanted.Last:
			last = s
		default:
			return tell(s)
		}
		return nil
	})
	if complete := err == nil || errors.Is(err, ErrInexact); complete && last != nil {
		return cmp.Or(tell(last), err)
	}
	return err
}

var errLoopEnded = errors.New("the caller has left its loop")

// iterate turns a function that visits values into an iterator. read must return the error of visit.
func iterate[T any](read func(visit func(T) error) error) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		err := read(func(value T) error {
			if !yield(value, nil) {
				return errLoopEnded
			}
			return nil
		})
		if err != nil && !errors.Is(err, errLoopEnded) {
			yield(*new(T), err)
		}
	}
}
