package waltz

import (
	"context"
	"fmt"
	"sync"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/waltz/internal/codec"
)

// CopyRecords is for the command waltz backup. Applications use [Client.Subscribe].
//
// It passes the records of a partition to take as they are stored, verified and without gaps. They begin
// after the transaction with the given ID and stamp, and end with last or a little later. It waits if last
// is not committed yet. Its errors are those of a subscription.
func (c *Client) CopyRecords(ctx context.Context, p Partition, after ID, stamp Stamp, last ID, take func(record.Frame, record.Span) error) error {
	var refused error
	err := c.retry(ctx, p, func(ctx context.Context, l *link) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := l.subscribe(ctx, &SubscribeOptions{Partition: p}, after, stamp)
		if err != nil {
			return err
		}
		var in codec.Chunk
		for after < last && refused == nil {
			if err := stream.RecvMsg(&in); err != nil {
				return callError(err)
			}
			if len(in.Frame) == 0 {
				continue
			}
			s, err := in.Frame.Check()
			if err != nil {
				return fmt.Errorf("frame from the server: %w", err)
			}
			if s.Partition != p || s.First != after+1 || s.LeftOut > 0 {
				return fmt.Errorf("wrong answer from the server: it did not send transaction %d with its data", after+1)
			}
			c.watcher.see(p, s.Last, s.LastStamp)
			refused, after, stamp = take(in.Frame, s), s.Last, s.LastStamp
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("read partition %d from transaction %d: %w", p, after+1, err)
	}
	return refused
}

// ReportedHighWaterMarks returns the high-water marks of all partitions with one call to each server.
// Unlike that of [Client.HighWaterMark], a mark is not confirmed by the storage nodes, and may be too low
// during a failover. Partitions whose owner does not answer before ctx ends are missing.
func (c *Client) ReportedHighWaterMarks(ctx context.Context) map[Partition]ID {
	marks, _ := c.ReportedEnds(ctx)
	return marks
}

// ReportedEnds is [Client.ReportedHighWaterMarks] with the stamps of the marks, as far as the servers tell them.
func (c *Client) ReportedEnds(ctx context.Context) (map[Partition]ID, map[Partition]Stamp) {
	owned := map[*link][]Partition{}
	c.mu.Lock()
	for p, l := range c.routes {
		if l != nil {
			owned[l] = append(owned[l], Partition(p))
		}
	}
	c.mu.Unlock()
	var (
		calls  sync.WaitGroup
		mu     sync.Mutex
		marks  = map[Partition]ID{}
		stamps = map[Partition]Stamp{}
	)
	for l, partitions := range owned {
		calls.Go(func() {
			d := c.router.askOne(ctx, l.addr, l.api)
			if d.err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			for _, p := range partitions {
				if owners := d.GetOwners(); int(p) < len(d.GetCommitted()) && (len(owners) == 0 || owners[p] == l.addr) {
					marks[p] = ID(d.GetCommitted()[p])
				}
				if mark, known := marks[p]; known && int(p) < len(d.GetStamps()) {
					stamps[p] = Stamp(d.GetStamps()[p])
					c.watcher.see(p, mark, stamps[p])
				}
			}
		})
	}
	calls.Wait()
	if len(marks) < c.Partitions() {
		c.router.kick() // the others may have moved, or have got an owner
	}
	return marks, stamps
}
