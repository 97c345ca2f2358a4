package restore

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

// Records are copied in rounds. While the storages write one round, the next one is read from the backup.
// So two rounds are in memory.
const (
	roundBytes   = 16 << 20 // a round ends when it has so many bytes
	messageBytes = 4 << 20  // frames are joined up to this size, since each message waits for a sync
)

// round has records of some partitions.
type round struct {
	messages map[txn.Partition][]*message
	bytes    int
	records  int64
}

// message is a copy of frames that follow each other. The frames themselves would keep whole objects
// of the backup in memory.
type message struct {
	prevID    txn.ID
	prevStamp txn.SessionID
	records   record.Frame
}

// copyAll takes step 3. An earlier attempt may have had a later time, or another backup of the same log.
// A partition whose last record is not among the wanted ones is emptied, and copied in a second pass.
func (a *attempt) copyAll(ctx context.Context) error {
	if err := a.pass(ctx); err != nil || !slices.ContainsFunc(a.partitions, func(p *partition) bool { return p.unproven }) {
		return err
	}
	err := a.each(ctx, func(ctx context.Context, p *partition) error {
		if !p.unproven {
			return nil
		}
		return p.empty(ctx)
	})
	if err != nil {
		return err
	}
	return a.pass(ctx)
}

// pass reads the backup once, and copies what the replicas lack.
func (a *attempt) pass(ctx context.Context) error {
	o, records := backup.ReadOptions{To: a.Cut, Until: a.Until}, int64(0)
	firsts := a.Backup.First()
	for _, p := range a.partitions {
		first := p.last + 1
		if p.unproven {
			first = p.last
		}
		o.From, records = append(o.From, first), records+int64(p.last+1-firsts[p.number])
	}
	rounds := make(chan *round)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		defer close(rounds)
		return a.read(ctx, o, rounds)
	})
	g.Go(func() error {
		for r := range rounds {
			if err := a.write(ctx, r); err != nil {
				return err
			}
			a.bytes += int64(r.bytes)
			if records += r.records; a.Progress != nil {
				a.Progress(records)
			}
		}
		return nil
	})
	return g.Wait()
}

// read reads the backup into rounds.
func (a *attempt) read(ctx context.Context, o backup.ReadOptions, rounds chan<- *round) error {
	r := &round{messages: map[txn.Partition][]*message{}}
	handOver := func() error {
		select {
		case rounds <- r:
			r = &round{messages: map[txn.Partition][]*message{}}
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	err := a.Backup.Read(ctx, o, func(f record.Frame, span record.Span) error {
		p := a.partitions[span.Partition]
		if p.unproven {
			if span.First != p.last || f.TrustedStamp() != p.stamp {
				return nil
			}
			if p.unproven, f = false, f[f.TrustedLen():]; len(f) == 0 {
				return nil
			}
		}
		if r.add(p, f, span); r.bytes < roundBytes {
			return nil
		}
		return handOver()
	})
	if err != nil {
		return err
	}
	return handOver()
}

// add adds the records that follow the end of a partition, and moves that end.
func (r *round) add(p *partition, f record.Frame, span record.Span) {
	all := r.messages[p.number]
	if len(all) == 0 || len(all[len(all)-1].records)+len(f) > messageBytes {
		all = append(all, &message{prevID: p.last, prevStamp: p.stamp})
		r.messages[p.number] = all
	}
	m := all[len(all)-1]
	if need := len(m.records) + len(f); need > cap(m.records) { // append grows large slices in too small steps
		m.records = append(make(record.Frame, 0, max(need, min(4*need, messageBytes))), m.records...)
	}
	m.records = append(m.records, f...)
	r.bytes, r.records = r.bytes+len(f), r.records+int64(span.Last-p.last)
	p.last, p.stamp = span.Last, span.LastStamp
}

// write copies a round to all replicas.
func (a *attempt) write(ctx context.Context, r *round) error {
	return a.each(ctx, func(ctx context.Context, p *partition) error {
		for _, m := range r.messages[p.number] {
			err := p.send(ctx, func(ctx context.Context, to *replica) error {
				return to.Copy(ctx, session.Copy{
					Partition: p.number, Session: p.session, Replica: to.promise.Replica, PrevID: m.prevID, PrevStamp: m.prevStamp, Records: m.records,
				})
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
}
