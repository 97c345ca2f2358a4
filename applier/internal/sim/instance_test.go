package sim

import (
	"context"
	"errors"
	"strconv"
	"sync"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/internal/viewtuning"
	"github.com/waltz-log/waltz/waltz"
)

// instance is one process: an applier, a memory, and callers that decide.
type instance struct {
	*database
	account memory.Entity[*state, byte, set] // its value is the set of its transactions
	memory  *memory.View[*state]
	decided [accounts]bool // on the whole log, after the faults have ended
	callers []*caller
	kill    func()
}

// start starts a process. Its periods have no common multiple within a schedule.
func (w *world) start(number int) *instance {
	in := &instance{database: &database{world: w, instance: number, pools: [pools]*server{w.primary, w.primary, w.primary}}}
	w.starts++
	o := applier.Options{
		Name: "view", Instance: strconv.Itoa(w.starts), Mode: w.mode, Policy: w.policy, Linger: w.linger, LeaseDuration: 400_000_009,
		Internal: viewtuning.Options{AnyInARow: true, LettersEvery: 150_000_001, RetryMin: 1, RetryMax: 1, StopGrace: 1},
	}
	log := scheduledLog{w.log, in.database}
	ctx, cancel := context.WithCancel(context.Background())
	a, err := applier.Open(ctx, log, in.database, o, w.handler())
	if err != nil {
		panic(err)
	}
	in.account = memory.NewEntity("account", w.load).InBulk()
	in.memory, err = memory.New(log, in.tablesOf(a), memory.Options{Changes: in.changes, BytesMax: w.memoryBytes, BehindMax: w.behindMax, CheckEvery: 370_000_003})
	if err != nil {
		panic(err)
	}
	parts := []func(context.Context) error{a.Run, in.memory.Run}
	for n := range w.callersEach {
		c := &caller{instance: in, number: n}
		in.callers = append(in.callers, c)
		parts = append(parts, c.run)
	}
	var running sync.WaitGroup
	for _, run := range parts {
		running.Go(func() {
			if err := run(ctx); ctx.Err() == nil {
				w.fail("instance %d has stopped: %v", number, err)
			}
		})
	}
	in.kill = func() {
		cancel()
		running.Wait()
	}
	return in
}

func (w *world) handler() applier.Handler[*state] {
	var keys func(waltz.Committed) []string
	if w.policy == applier.PolicyQuarantineKey {
		keys = func(c waltz.Committed) []string { return []string{string(c.Data)} }
	}
	decode := func(c waltz.Committed) (waltz.Committed, error) { return c, nil }
	return applier.OnHeaders([]waltz.Header{posting}, decode, w.post, keys)
}

func (w *world) post(_ context.Context, s *state, all []waltz.Committed) error {
	for _, c := range all {
		if s.refused.has(c.ID) {
			return errors.New("a constraint is violated")
		}
		if w.postings[c.Data[0]]&upTo(c.ID-1)&^(s.applied|s.discarded) != 0 {
			s.early |= only(c.ID)
		}
		s.twice |= s.applied & only(c.ID)
		s.applied |= only(c.ID)
	}
	return nil
}

func (w *world) load(_ context.Context, s *state, all []byte) (map[byte]set, error) {
	values := map[byte]set{}
	for _, account := range all {
		values[account] = s.applied
		if s.applied != 0 { // the call without rows has not waited for the scheduler, so it must not read the world
			values[account] &= w.postings[account]
		}
	}
	return values, nil
}

func (in *instance) changes(c waltz.Committed) ([]memory.Change, error) {
	if c.Header != posting {
		return nil, nil
	}
	if c.ID%5 == 0 {
		return []memory.Change{in.account.Changed(c.Data[0])}, nil
	}
	return []memory.Change{in.account.Becomes(c.Data[0], func(s set) set { return s ^ only(c.ID) })}, nil
}

// scheduledLog makes the calls of a log wait for the scheduler.
type scheduledLog struct {
	applier.Log
	d *database
}

func (l scheduledLog) HighWaterMark(ctx context.Context, p waltz.Partition) (waltz.ID, error) {
	if err := l.d.yield(ctx); err != nil {
		return waltz.None, err
	}
	return l.Log.HighWaterMark(ctx, p)
}

func (l scheduledLog) Subscribe(ctx context.Context, o waltz.SubscribeOptions) (driver.Feed, error) {
	return &feed{d: l.d, at: o.From - 1}, ctx.Err()
}

// feed delivers a random number of transactions at a time.
type feed struct {
	d  *database
	at waltz.ID
}

func (f *feed) Next(ctx context.Context, _ int) (waltz.Batch, error) {
	d := f.d
	if err := d.pause(ctx, d.instance, func() bool { return f.at < d.end }); err != nil {
		return waltz.Batch{}, err
	}
	last := f.at + 1 + waltz.ID(d.random.IntN(int(d.end-f.at)))
	b := waltz.Batch{HighWaterMark: last, Committed: d.end}
	for _, c := range d.log.All(0)[f.at+1 : last+1] {
		c.Skipped = c.Header != posting
		// A worker races with its queue for the omitted transactions after a delivered one.
		trails := c.ID == last && len(b.Transactions) > 0
		if c.Skipped && c.Key == "" && !trails {
			b.Omitted++
		} else {
			b.Transactions = append(b.Transactions, c)
		}
	}
	f.at = last
	return b, nil
}

func (f *feed) Close() error { return nil }
