package applybench

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/waltz"
)

// stretch is a part of a log that looks like a log of its own. It has the first
// partitions of the log, and of each partition the transactions above base. Their IDs
// start at 0.
type stretch struct {
	client *waltz.Client
	base   []waltz.ID // of each partition
	count  int        // number of transactions in each partition; 0 if there is no end
}

// LogID implements applier.Log.
func (s stretch) LogID() string { return s.client.LogID() }

// Partitions implements applier.Log.
func (s stretch) Partitions() int { return len(s.base) }

// HighWaterMark implements applier.Log.
func (s stretch) HighWaterMark(ctx context.Context, p waltz.Partition) (waltz.ID, error) {
	mark, err := s.client.HighWaterMark(ctx, p)
	return s.shown(p, mark), err
}

// Stamp implements applier.Log. A benchmark needs no stamps.
func (s stretch) Stamp(context.Context, waltz.Partition, waltz.ID) (waltz.Stamp, error) {
	return 0, nil
}

// shown translates an ID of the log into an ID of the stretch, at most its last one.
func (s stretch) shown(p waltz.Partition, id waltz.ID) waltz.ID {
	id -= s.base[p] + 1
	if s.count > 0 {
		id = min(id, waltz.ID(s.count)-1)
	}
	return id
}

// Subscribe implements applier.Log.
func (s stretch) Subscribe(ctx context.Context, o waltz.SubscribeOptions) (driver.Feed, error) {
	f := &feed{stretch: s, p: o.Partition, mark: o.From - 1}
	o.From += s.base[o.Partition] + 1
	var err error
	f.Subscription, err = s.client.Subscribe(ctx, o)
	return f, err
}

type feed struct {
	*waltz.Subscription
	stretch
	p    waltz.Partition
	mark waltz.ID
}

// Next implements driver.Feed. At the end of the stretch it waits, as on an idle log.
func (f *feed) Next(ctx context.Context, most int) (waltz.Batch, error) {
	if f.count > 0 && int(f.mark)+1 >= f.count {
		<-ctx.Done()
		return waltz.Batch{}, ctx.Err()
	}
	b, err := f.Subscription.Next(ctx, most)
	if err != nil {
		return b, err
	}
	for i := range b.Transactions {
		id := b.Transactions[i].ID - f.base[f.p] - 1
		if f.count > 0 && int(id) >= f.count {
			b.Transactions = b.Transactions[:i]
			break
		}
		b.Transactions[i].ID = id
	}
	end := f.shown(f.p, b.HighWaterMark)
	if end < b.HighWaterMark-f.base[f.p]-1 {
		b.Omitted, b.Stamp = int(end-f.mark)-len(b.Transactions), 0
	}
	b.HighWaterMark, b.Committed = end, f.shown(f.p, b.Committed)
	f.mark = end
	return b, nil
}

// fill appends counts[p] transfers to each partition p. It returns the high-water marks
// from before.
func (o Options) fill(ctx context.Context, counts []int) (base []waltz.ID, err error) {
	for p := range counts {
		mark, err := o.Client.HighWaterMark(ctx, waltz.Partition(p))
		if err != nil {
			return nil, err
		}
		base = append(base, mark)
	}
	g, ctx := errgroup.WithContext(ctx)
	for p, n := range counts {
		g.Go(func() error { return o.fillPartition(ctx, waltz.Partition(p), n, base[p]) })
	}
	return base, g.Wait()
}

// fillPartition appends n transfers, many of them concurrently.
func (o Options) fillPartition(ctx context.Context, p waltz.Partition, n int, base waltz.ID) error {
	var last atomic.Int64
	last.Store(int64(base))
	err := bench.Fill(ctx, n, func(ctx context.Context, i int) error {
		id, err := o.put(ctx, p, i, waltz.ID(last.Load()))
		bench.Raise(&last, int64(id))
		return err
	})
	if err != nil {
		return err
	}
	if got := waltz.ID(last.Load()) - base; got != waltz.ID(n) {
		return fmt.Errorf("partition %d got %d transactions while %d were appended: somebody else appends to the log", p, got, n)
	}
	return nil
}

// put appends one transfer. The high-water mark may be a little behind: no key is used
// twice, so there are no conflicts.
func (o Options) put(ctx context.Context, p waltz.Partition, i int, mark waltz.ID) (waltz.ID, error) {
	t, key := nth(p, i)
	if o.NoKeys {
		key = ""
	}
	tx := waltz.Transaction{Key: key, Unseen: mark + 1}
	if err := posted.Put(&tx, t); err != nil {
		return waltz.None, err
	}
	return o.Client.Append(ctx, p, tx)
}

// each reads and decodes a partition of the stretch, and calls do with each batch.
func (s stretch) each(ctx context.Context, p waltz.Partition, batch int, do func([]record) error) (err error) {
	feed, err := s.Subscribe(ctx, waltz.SubscribeOptions{Partition: p, Headers: []waltz.Header{posted.Header}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, feed.Close()) }()
	rs := make([]record, 0, min(batch, s.count))
	for done := 0; done < s.count; done += len(rs) {
		rs = rs[:0]
		for len(rs) < min(batch, s.count-done) {
			in, err := feed.Next(ctx, min(batch, s.count-done)-len(rs))
			if err != nil {
				return err
			}
			for _, c := range in.Transactions {
				r, err := posted.Decode(c)
				if err != nil {
					return err
				}
				rs = append(rs, r)
			}
		}
		if err := do(rs); err != nil {
			return err
		}
	}
	return nil
}

// sums reads the stretch and returns the sums that the tables must have after it was
// applied.
func (s stretch) sums(ctx context.Context) (out sums, err error) {
	balances := map[int64]int64{}
	for p := range s.base {
		err := s.each(ctx, waltz.Partition(p), batchMax, func(rs []record) error {
			for i := range rs {
				out.add(&rs[i].Value, rs[i].Key, balances)
			}
			return nil
		})
		if err != nil {
			return out, err
		}
	}
	out.weigh(balances)
	return out, nil
}
