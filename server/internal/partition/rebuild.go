package partition

import (
	"context"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// remember lets the sequencer remember the end of the session's log. So after a failover, a
// request still commits only once (I4), and no conflict is missed or made up (I5).
//
// It reads the last Options.WindowTransactions transactions, but at most
// Options.TailBytesMax bytes, and nothing at or below damage or below the local start. Older
// transactions are below the floors. The answers are exact even then: a client that has not seen a
// transaction at or below the floor is stale, and a request that may be one of them is
// searched for in the log. So neither large transactions nor damage keep a partition
// closed.
//
// What the sequencer remembers already is kept, if the log still has it. Often nothing is left
// to read.
func (o *owner) remember(ctx context.Context, session Session) error {
	last, stamp := o.seq.Last()
	mixed := slices.ContainsFunc(o.remembered, inherited(session).lacks) // the history may change while it is read ahead
	if last > session.High() || session.StampAt(last) != stamp || mixed {
		last = txn.None
	}
	return o.rememberAfter(ctx, session, last, session.High())
}

// rememberAhead reads the log before there is a session. That can take a while, and another
// server may still serve the partition. So clients don't have to wait for it.
func (o *owner) rememberAhead(ctx context.Context) {
	reader, high, err := o.p.o.Ahead(ctx)
	if err == nil {
		err = o.rememberAfter(ctx, reader, txn.None, high)
	}
	if err != nil && ctx.Err() == nil {
		o.p.o.Logger.Info("the end of the log can't be read ahead", "partition", o.p.o.Partition, "error", err)
	}
}

// rememberAfter reads the log from the transaction after last up to high. The sequencer must
// remember what is before that, or last is None.
func (o *owner) rememberAfter(ctx context.Context, reader Reader, last, high txn.ID) error {
	switch {
	case high == txn.None:
		o.seq.Forget(0)
		return nil
	case last == high:
		return nil
	}
	if err := o.p.enterRebuild(ctx); err != nil {
		return err
	}
	defer o.p.leaveRebuild()
	t := tail{reader: reader, left: o.p.o.TailBytesMax}
	if err := t.read(ctx, max(last+1, high-txn.ID(o.p.o.WindowTransactions)+1), high); err != nil {
		return err
	}
	if last == txn.None || t.next > last+1 {
		o.seq.Forget(t.next)
	}
	for _, d := range slices.Backward(t.digests) {
		o.seq.Remember(d)
	}
	o.remembered = t.ends
	o.reportDamage(&t.lost)
	return nil
}

// enterRebuild waits until few enough partitions of the server are reading the end of
// their log. That limits the memory that they need together.
func (p *Partition) enterRebuild(ctx context.Context) error {
	select {
	case p.o.Rebuilds <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (p *Partition) leaveRebuild() { <-p.o.Rebuilds }

func (o *owner) reportDamage(lost *damagedTail) {
	if lost.ranges == 0 {
		return
	}
	o.p.counters.damagedTails.Add(1)
	_, floor := o.seq.Floors()
	o.p.o.Logger.Warn("the log's tail is damaged: locks and requests are remembered above the damage only", "partition", o.p.o.Partition,
		"first", lost.first, "last", floor, "ranges", lost.ranges, "error", lost.err)
}
