package sim

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// instance is one process: an applier, a memory, and a caller that decides.
type instance struct {
	*database
	account memory.Entity[*state, byte, set] // its value is the set of its transactions
	memory  *memory.View[*state]
	decided [accounts]bool // on the whole log, after the faults have ended
	kill    func()
}

// start starts a process. Its periods have no common multiple within a schedule.
func (w *world) start(number int) *instance {
	in := &instance{database: &database{world: w, instance: number, pools: [pools]*server{w.primary, w.primary, w.primary}}}
	w.starts++
	o := applier.Options{
		Name: "view", Instance: strconv.Itoa(w.starts), Mode: w.mode, Policy: w.policy, AnyInARow: true, Linger: w.linger,
		LettersEvery: 150_000_001, LeaseDuration: 400_000_009, RetryMin: 1, RetryMax: 1, StopGrace: 1,
	}
	log := scheduledLog{w.log, in.database}
	ctx, cancel := context.WithCancel(context.Background())
	a, err := applier.Open(ctx, log, in.database, o, w.handler())
	if err != nil {
		panic(err)
	}
	in.account = memory.NewEntity("account", w.load).InBulk()
	in.memory, err = memory.New(log, scheduledTables{a, in.database}, memory.Options{Changes: in.changes, BytesMax: w.memoryBytes, BehindMax: w.behindMax, CheckEvery: 370_000_003})
	if err != nil {
		panic(err)
	}
	var running sync.WaitGroup
	for _, run := range []func(context.Context) error{a.Run, in.memory.Run, in.decideAll} {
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
		values[account] = s.applied & w.postings[account]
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

// decideAll makes one decision after the other. One may fail, but none may see a wrong value.
func (in *instance) decideAll(ctx context.Context) error {
	for {
		if err := in.pause(ctx, in.instance, nil); err != nil {
			return err
		}
		account := byte(in.random.IntN(accounts))
		repeated := waltz.ID(in.random.IntN(int(in.end) + 2))
		_ = in.memory.Snapshot(ctx, 0, keyOf(repeated), func(ctx context.Context, r *memory.Reads[*state], at txcontext.State) error {
			if repeated <= at.Mark && in.keyed.has(repeated) && at.Done != repeated {
				in.fail("instance %d would commit the key of transaction %d again", in.instance, repeated)
			}
			value, err := in.account.Get(ctx, r, account)
			if err != nil {
				return err
			}
			if want := in.postings[account] & upTo(at.Mark); (value^want)&^in.everDiscarded != 0 {
				in.fail("instance %d decides at %d on an account with %v instead of %v", in.instance, at.Mark, value, want)
			}
			in.decided[account] = in.calm && at.Mark == in.end
			return nil
		})
		select {
		case <-ctx.Done():
		case <-time.After(11_000_027):
		}
	}
}

// scheduledTables lets one wait begin at a time. Otherwise their timers would be due together.
type scheduledTables struct {
	*applier.Applier[*state, *state]
	d *database
}

func (t scheduledTables) WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error {
	if err := t.d.pause(ctx, t.d.instance, nil); err != nil {
		return err
	}
	return t.Applier.WaitFor(ctx, p, id)
}

// scheduledLog makes the calls of a log wait for the scheduler.
type scheduledLog struct {
	applier.Log
	d *database
}

func (l scheduledLog) HighWaterMark(ctx context.Context, p waltz.Partition) (waltz.ID, error) {
	if err := l.d.pause(ctx, l.d.instance, nil); err != nil {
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
