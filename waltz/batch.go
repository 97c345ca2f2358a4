package waltz

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/waltz/internal/codec"
	"github.com/waltz-log/waltz/waltz/internal/monitor"
)

// AppendBatch appends transactions to a partition in their order, and waits for the answers. It is
// for bulk loads that can find their progress in the log. Most programs want [Client.Append].
//
// It sends one message, with as many of the transactions as fit ([Limits.GroupBytesMax]), and at
// least one. It returns an ID for each that it has sent. The batch is not atomic:
//
//   - If a transaction is refused, such as for a lock conflict, its ID is [None]. Those after it may
//     be committed. The error is that of the first refusal.
//   - If the connection, the server or ctx ends, the transactions up to some point are committed,
//     now or later, and those after it are not. The ID is None for each that has no answer.
//
// Unlike Append, it never sends a transaction again, because that could change the order. After an
// error, read the log to see what is missing. Give each transaction a write lock of its own, so that a
// message that arrives late commits nothing twice. The [Hooks] are not called.
//
// It returns [ErrUnavailable] while the partition is being opened, as may happen just after [Dial]
// to a log in PostgreSQL. So begin a load with [Client.HighWaterMark], which waits for that.
func (c *Client) AppendBatch(ctx context.Context, p Partition, txs []Transaction) ([]ID, error) {
	if len(txs) == 0 {
		return nil, nil
	}
	g := codec.Group{Pool: c.pool}
	n, err := c.encodeBatch(&g, p, txs)
	if err != nil {
		return nil, err
	}
	ids := slices.Repeat([]ID{None}, n)
	if err := c.sendBatch(ctx, p, &g, ids); err != nil {
		c.router.kick() // the partition may have moved
		return ids, fmt.Errorf("append a batch to partition %d: %w", p, err)
	}
	return ids, nil
}

// encodeBatch encodes the transactions that fit into one message, and returns their number.
func (c *Client) encodeBatch(g *codec.Group, p Partition, txs []Transaction) (int, error) {
	const fixed = 64 + codec.Framing + codec.SeenBytes // an upper bound for a transaction without data, key and locks
	n, size := 0, 0
	for ; n < len(txs); n++ {
		if err := c.checkTransaction(p, &txs[n]); err != nil {
			return 0, err
		}
		if txs[n].repeatable() {
			return 0, fmt.Errorf("%w: a batch keeps its order, so it can't have a transaction with a Request or Once: use Append or Start", ErrInvalid)
		}
		if txs[n].Contender != 0 {
			return 0, fmt.Errorf("%w: a batch keeps its order, so it can't have a transaction with a Contender: use Append or Start", ErrInvalid)
		}
		more := fixed + len(txs[n].Data) + len(txs[n].Key) + 8*len(txs[n].Locks) + 16
		if room := c.cluster.limits.GroupBytesMax; n > 0 && room > 0 && int64(size+more+messageOverhead) > room {
			break
		}
		size += more
	}
	g.Begin(size, 0, c.cluster.key)
	// All get the same mark. So if it is too old for one, it is too old for those after it.
	known := ID(c.known[p].Load())
	var a attempt
	for i := range txs[:n] {
		if err := c.encode(&a, p, &txs[i], nil); err != nil {
			return 0, err
		}
		g.Add(a.Body, known, false)
	}
	return n, nil
}

// sendBatch sends a message on a stream of its own, and fills in the IDs of what is committed.
func (c *Client) sendBatch(ctx context.Context, p Partition, g *codec.Group, ids []ID) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)()
	_, err := c.atOwner(ctx, p, func(ctx context.Context, l *link) error { return c.sendBatchTo(ctx, l, p, g, ids) })
	return err
}

func (c *Client) sendBatchTo(ctx context.Context, l *link, p Partition, g *codec.Group, ids []ID) error {
	stream, err := l.openAppend(ctx)
	if err != nil {
		return err
	}
	_ = stream.SendMsg(g) // if it fails, RecvMsg returns the reason
	b := batchAnswers{ids: ids, open: len(ids)}
	var answers codec.Answers
	for b.open > 0 {
		if err := stream.RecvMsg(&answers); err != nil {
			if c.ctx.Err() != nil {
				return ErrClosed
			}
			return cmp.Or(ctx.Err(), callError(err))
		}
		if err := b.add(&answers); err != nil {
			return err
		}
		for _, one := range answers.Committed {
			c.watcher.see(p, one.FirstID+ID(one.Count)-1, one.Stamp)
		}
	}
	c.learn(p, slices.Max(ids))
	if r := b.refused.Outcome.Reason; r == monitor.Diverged || r == monitor.OutOfRange {
		c.watcher.doubt(p)
	}
	_, err = outcome(p, b.refused.Outcome)
	return err
}

// batchAnswers collects the answers to a batch.
type batchAnswers struct {
	ids     []ID
	open    int           // how many have no answer
	refused codec.Refused // the first one; its reason is Accepted if there is none
}

func (b *batchAnswers) add(answers *codec.Answers) error {
	for _, c := range answers.Committed {
		if c.FirstSeq >= uint64(len(b.ids)) || c.FirstSeq+uint64(c.Count) > uint64(len(b.ids)) {
			return &monitor.ProtocolError{Reason: "it committed a transaction that was not sent"}
		}
		for i := range uint64(c.Count) {
			b.ids[c.FirstSeq+i] = c.FirstID + ID(i)
		}
		b.open -= int(c.Count)
	}
	for _, r := range answers.Refused {
		if r.Outcome.Reason == monitor.Accepted {
			return &monitor.ProtocolError{Reason: "it refused a transaction without a reason"}
		}
		if b.refused.Outcome.Reason == monitor.Accepted || r.Seq < b.refused.Seq {
			b.refused = r
		}
		b.open--
	}
	return nil
}
