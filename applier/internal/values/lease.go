package values

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

const (
	renewMin = 2 * time.Millisecond
	renewMax = viewstate.ValuesLease / 5
	// inspectEvery is how soon an instance notices a trigger that somebody has added without a pause.
	inspectEvery = 30 * time.Second
	// visibleFor is the age up to which all others take a heartbeat for evidence, for a whole lease.
	visibleFor = heartbeat.Expiry - 2*viewstate.ValuesLease
	// riskAfter is for how long an instance may decide on the tables before that is no deploy any more.
	riskAfter = 10 * time.Minute
)

// Why an instance decides on the tables.
const (
	whyStarting = "the view does not run, or can't reach its database"
	whyPaused   = "a migration is running; if none is, run the program's migrations once more, or delete the rows with the fact 'paused' from waltz_view_kinds"
	whyUnseen   = "this instance has no heartbeat"
	whyOthers   = "an instance of another executable applies the view, and may have other handlers of values; if they are the same, give the values a Revision"
)

// Lease is an instance's permission to decide in memory, and to rely on what it knows of the schema.
//
// The instance renews it with a read of the pauses and the heartbeats. A migration stores a pause, and waits until all
// leases have ended. An instance with other functions stores its heartbeat, and applies nothing until then. Whoever has
// been without a lease forgets its values.
type Lease struct {
	// Digest identifies the instance's functions in its heartbeat.
	Digest string

	set      *Set
	terms    atomic.Pointer[terms]
	disputed atomic.Bool // see Dispute
}

// terms are the result of one renewal.
type terms struct {
	until     time.Time
	layout    *layout
	inspected time.Time // zero if a migration may have changed the layout

	why   string    // it decides on the tables; "" if it does not
	since time.Time // for that reason

	seen      bool      // other instances have been able to see this one
	applyFrom time.Time // when their leases have ended
}

func newLease(s *Set) *Lease {
	l := &Lease{Digest: s.digest(), set: s}
	l.end()
	return l
}

func (l *Lease) end() {
	l.terms.Store(&terms{layout: l.set.opened, why: whyStarting, since: time.Now()})
}

// InMemory reports whether the instance may decide in memory now.
func (l *Lease) InMemory() bool {
	t := l.terms.Load()
	return t.why == "" && time.Now().Before(t.until)
}

// layout returns the last known layout, and whether no migration can have changed it.
func (l *Lease) layout() (_ *layout, steady bool) {
	t := l.terms.Load()
	return t.layout, !t.inspected.IsZero() && time.Now().Before(t.until)
}

// Risks returns what the status says of the lease.
func (l *Lease) Risks() []string {
	t := l.terms.Load()
	if t.why == "" || time.Since(t.since) < riskAfter {
		return nil
	}
	return []string{"It reads its values from the tables, which is slow, because " + t.why + "."}
}

// AwaitOthers waits until no instance with other functions can be deciding in memory.
func (l *Lease) AwaitOthers(ctx context.Context) error {
	for pauses := (retry.Backoff{Min: renewMin, Max: renewMax}); ; {
		t, now := l.terms.Load(), time.Now()
		stalled := !t.until.IsZero() && now.Sub(t.until) > visibleFor // others may have taken it for dead
		if !t.applyFrom.IsZero() && !now.Before(t.applyFrom) && !stalled {
			return nil
		}
		if err := pauses.Wait(ctx); err != nil {
			return err
		}
	}
}

// Dispute makes all instances of the view forget their values soon, because one has differed from its row.
func (l *Lease) Dispute() { l.disputed.Store(true) }

// Keep renews the lease until ctx ends. It calls forget before it lets the instance decide in memory again.
func (l *Lease) Keep(ctx context.Context, forget func()) {
	defer l.end()
	first := *l.terms.Load()
	first.applyFrom = time.Now().Add(viewstate.ValuesPause) // even if the instance can't tell who else runs
	l.terms.Store(&first)

	for pauses := (retry.Backoff{Min: renewMin, Max: renewMax}); ctx.Err() == nil; _ = pauses.Wait(ctx) {
		next, err := l.renew(ctx)
		if err != nil {
			l.set.Logger.Debug("the lease of the values was not renewed", "error", err) // the applier reports trouble of the database
			continue
		}
		if !l.InMemory() {
			forget()
		}
		l.publish(next)
	}
}

func (l *Lease) renew(ctx context.Context) (*terms, error) {
	ctx, cancel := context.WithTimeout(ctx, heartbeat.Expiry)
	defer cancel()
	s := l.set
	if l.disputed.Swap(false) {
		if err := s.DB.EditState(ctx, func(state viewstate.Store) error { return state.RaiseEpochs(ctx, s.View) }); err != nil {
			l.Dispute()
			return nil, err
		}
	}

	// The heartbeats come first: a migration that has not seen this instance's has stored its pause before.
	began := time.Now()
	pool, dialect := s.DB.Pool()
	beats, err := heartbeat.ReadAlive(ctx, sqltable.Standard(pool), dialect, heartbeat.Subject{Kind: heartbeat.View, Name: s.View.Name, Version: s.View.Version})
	if err != nil {
		return nil, err
	}
	paused, err := viewstate.On(sqltable.Standard(pool), dialect).ValuesPaused(ctx)
	if err != nil {
		return nil, err
	}

	next := *l.terms.Load()
	if paused || time.Now().After(next.until) {
		next.inspected = time.Time{}
	}
	next.seen = next.seen && time.Since(next.until) < visibleFor
	next.until = began.Add(viewstate.ValuesLease)
	l.judge(&next, beats, paused)
	if paused || time.Since(next.inspected) < inspectEvery {
		return &next, nil
	}

	next.inspected = time.Now()
	next.layout, err = s.inspect(ctx)
	return &next, err
}

// judge sets what follows from the other instances.
func (l *Lease) judge(t *terms, alive []heartbeat.Beat, paused bool) {
	visible := slices.ContainsFunc(alive, func(b heartbeat.Beat) bool {
		return b.Instance == l.set.Instance && b.Values == l.Digest && b.Age < visibleFor
	})
	others := slices.DeleteFunc(alive, func(b heartbeat.Beat) bool { return b.Values == l.Digest })
	rivals := slices.ContainsFunc(others, func(b heartbeat.Beat) bool { return b.Values != "" })

	switch {
	case rivals && (!visible || !t.seen):
		t.applyFrom = time.Now().Add(viewstate.ValuesPause)
	case visible && !rivals:
		t.applyFrom = time.Now()
	}
	t.seen = visible

	switch {
	case paused:
		t.why = whyPaused
	case !visible:
		t.why = whyUnseen
	case len(others) > 0:
		t.why = whyOthers
	default:
		t.why = ""
	}
}

func (l *Lease) publish(next *terms) {
	was := l.terms.Load()
	if next.why != was.why {
		next.since = time.Now()
	}
	l.terms.Store(next)

	routine := func(why string) bool { return why == whyStarting || why == whyUnseen }
	switch {
	case next.why == was.why, routine(next.why):
	case next.why != "":
		l.set.Logger.Info("decisions read their values from the tables, which is slower", "reason", next.why)
	case !routine(was.why):
		l.set.Logger.Info("decisions read their values from memory again")
	}
}
