package waltztest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/waltz-log/waltz/waltz"
)

// CheckLocks finds locks that are missing or too weak. calls are calls of an application that decide
// and append, by name. For each two of them, CheckLocks lets the second one decide, then runs the
// first one, and only then lets the second one's transaction go to the log. If the locks are right,
// the log refuses it when the first one has changed what it depends on, and the second call decides
// again. So it must commit the same as when it begins after the first one. Otherwise the test fails,
// and the message shows both calls.
//
// open starts the application on a log, with a database of its own, and prepares what the calls
// need, such as accounts with money. It is called twice for each two calls. catchUp returns when the
// application's view shows everything that is in the log.
//
// A value in memory hides that a transaction does not say what it changes. So a service of package
// applier/service must be opened with MemoryMax: -1.
//
// What a call commits must depend only on what it finds there, and not on the time or on chance.
// Errors of the calls don't matter, because a call may decline. The exception is the error of a service
// that has itself found a lock missing.
func CheckLocks[A any](t *testing.T, partitions int, open func(t *testing.T, log *Log) A, catchUp func(ctx context.Context, app A) error, calls map[string]func(ctx context.Context, app A) error) {
	t.Helper()
	for _, mistake := range lockMistakes(t, partitions, open, catchUp, calls) {
		t.Error(mistake)
	}
}

// callMax limits how long two calls may take.
const callMax = time.Minute

func lockMistakes[A any](t *testing.T, partitions int, open func(*testing.T, *Log) A, catchUp func(context.Context, A) error, calls map[string]func(context.Context, A) error) (mistakes []string) {
	names := slices.Sorted(maps.Keys(calls))
	var refusals sync.Map // the error of a call that was refused for a missing lock, by its name
	watched := func(name string) func(context.Context, A) error {
		return func(ctx context.Context, app A) error {
			err := calls[name](ctx, app)
			var missing interface{ MissingLock() }
			if errors.As(err, &missing) {
				refusals.Store(name, err)
			}
			return err
		}
	}
	for _, first := range names {
		for _, second := range names {
			var atOnce, after outcome
			run := func(t *testing.T, together bool) outcome {
				log := New(t, partitions)
				app := open(t, log)
				current := func(ctx context.Context) {
					if err := catchUp(ctx, app); err != nil {
						t.Fatalf("waltztest: the view does not catch up: %v", err)
					}
				}
				return runTwo(t, log, app, current, watched(first), watched(second), together)
			}
			t.Run(first+" while "+second+" runs", func(t *testing.T) { atOnce = run(t, true) })
			t.Run(first+" before "+second, func(t *testing.T) { after = run(t, false) })
			if len(atOnce.first) > 0 && len(atOnce.second) > 0 && !slices.Equal(atOnce.second, after.second) {
				mistakes = append(mistakes, fmt.Sprintf("%s depends on something that %s changes, and has no lock for it, or one that is too weak.\n"+
					"%s committed:\n%s\n%s decided without seeing that, and committed:\n%s\nafter %s, it commits:\n%s",
					second, first, first, atOnce.first, second, atOnce.second, first, after.second))
			}
		}
	}
	for _, name := range names {
		if err, refused := refusals.Load(name); refused {
			mistakes = append(mistakes, fmt.Sprintf("%s lacks a lock: %v", name, err))
		}
	}
	return mistakes
}

// outcome is what two calls have committed.
type outcome struct{ first, second committed }

type committed []string

func (c committed) String() string {
	if len(c) == 0 {
		return "\tnothing"
	}
	return "\t" + strings.Join(c, "\n\t")
}

// runTwo runs two calls one after the other. With together, first runs between second's decision and
// its append.
func runTwo[A any](t *testing.T, l *Log, app A, current func(context.Context), first, second func(context.Context, A) error, together bool) (o outcome) {
	ctx, cancel := context.WithTimeout(t.Context(), callMax)
	defer cancel()
	current(ctx)
	known := l.ends()
	if !together {
		_ = first(ctx, app)
		current(ctx)
		o.first = l.since(known)
		_ = second(ctx, app)
		o.second = l.since(known)
		return o
	}
	arrived, release := l.faults.hold()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = second(ctx, app)
	}()
	select {
	case <-arrived:
		_ = first(ctx, app)
		o.first = l.since(known)
	case <-ended: // it has appended nothing
	}
	release()
	<-ended
	o.second = l.since(known)
	return o
}

// ends returns the number of transactions in each partition.
func (l *Log) ends() []int {
	all := make([]int, l.direct.Partitions())
	for p := range all {
		all[p] = len(l.All(waltz.Partition(p)))
	}
	return all
}

// since returns the transactions that are not known yet, and adds them to known.
func (l *Log) since(known []int) (c committed) {
	for p := range known {
		all := l.All(waltz.Partition(p))
		for _, tx := range all[known[p]:] {
			c = append(c, fmt.Sprintf("partition %d, header %d: %s", p, tx.Header, tx.Data))
		}
		known[p] = len(all)
	}
	return c
}
