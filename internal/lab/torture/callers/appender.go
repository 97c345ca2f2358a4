package callers

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/lab/torture/history"
	"github.com/waltz-log/waltz/waltz"
)

const seat waltz.LockName = "seat"

// Headers is the number of different headers that an [Appender] uses, from 0.
const Headers waltz.Header = 4

// Appender appends transactions with random locks, keys and high-water marks, and records every
// call. Each of its goroutines waits for an answer before it makes the next call.
type Appender struct {
	Name       string // unique in the history
	Client     *waltz.Client
	Recorder   *Recorder
	Seed       uint64
	Goroutines int
	Calls      int    // number of calls after which Run returns; 0: it runs until its context ends
	Locks      uint64 // number of different locks in each partition
	Chains     bool   // a tenth of the calls are chains of transactions that rest on each other

	marks []atomic.Int64 // the highest ID that the appender knows of, for each partition
	calls atomic.Int64
}

// Run appends until ctx ends or all calls are made. Its error says why it could not record
// something. Errors of the log are part of the recording.
func (a *Appender) Run(ctx context.Context) error {
	a.marks = make([]atomic.Int64, a.Client.Partitions())
	for p := range a.marks {
		a.marks[p].Store(int64(waltz.None))
	}
	var g errgroup.Group
	for n := range a.Goroutines {
		g.Go(func() error { return a.run(ctx, n) })
	}
	return g.Wait()
}

func (a *Appender) run(ctx context.Context, n int) error {
	r := rand.New(rand.NewPCG(a.Seed, uint64(n)))
	for i := 0; ctx.Err() == nil && (a.Calls == 0 || a.calls.Add(1) <= int64(a.Calls)); i++ {
		p := waltz.Partition(r.IntN(len(a.marks)))
		if r.IntN(20) == 0 {
			if err := a.look(ctx, p); err != nil {
				return err
			}
		}
		call := a.append
		if a.Chains && r.IntN(10) == 0 {
			call = a.chain
		}
		if err := call(ctx, r, p, fmt.Sprintf("%s/%d/%d", a.Name, n, i)); err != nil {
			return err
		}
	}
	return nil
}

// append makes one call.
func (a *Appender) append(ctx context.Context, r *rand.Rand, p waltz.Partition, name string) error {
	tx := a.transaction(r, p, name)
	if err := a.Recorder.Begin(a.op(p, name, &tx)); err != nil {
		return err
	}
	return a.await(ctx, r, p, name, func(ctx context.Context) (waltz.ID, error) { return a.Client.Append(ctx, p, tx) })
}

func (a *Appender) op(p waltz.Partition, name string, tx *waltz.Transaction) history.Op {
	return history.Op{
		Client: a.Name, Name: name, Partition: p, Header: tx.Header, Data: tx.Data, Key: tx.Key,
		Locks: Hashes(tx.Locks), Mark: tx.Unseen - 1,
	}
}

// await records the answer of a call. A fifth of the calls give up early, so that many outcomes
// are unknown while the server is away. Half of these calls then ask for the outcome.
func (a *Appender) await(ctx context.Context, r *rand.Rand, p waltz.Partition, name string, wait func(context.Context) (waltz.ID, error)) error {
	call, cancel := ctx, context.CancelFunc(func() {})
	if r.IntN(5) == 0 {
		call, cancel = context.WithTimeout(ctx, time.Duration(1+r.IntN(20))*time.Millisecond)
	}
	id, err := wait(call)
	cancel()
	if unknown, is := errors.AsType[*waltz.UnknownError](err); is && r.IntN(2) == 0 {
		id, err = a.Client.Resolve(ctx, unknown)
		if out, _ := Outcome(id, err); out == history.Refused {
			return nil // asking has failed, so the outcome is still unknown
		}
	}
	a.heard(p, id, err)
	return a.Recorder.End(name, id, err)
}

func (a *Appender) transaction(r *rand.Rand, p waltz.Partition, name string) waltz.Transaction {
	mark := waltz.ID(a.marks[p].Load())
	if r.IntN(4) == 0 {
		mark = max(waltz.None, mark-waltz.ID(r.IntN(40)))
	}
	tx := waltz.Transaction{
		Header: waltz.Header(r.IntN(int(Headers))), Unseen: mark + 1,
		Data: append([]byte(name+"\n"), make([]byte, r.IntN(200))...),
	}
	for range r.IntN(4) {
		id := seat.ID(r.Uint64N(a.Locks))
		tx.Locks = append(tx.Locks, waltz.Lock{LockID: id, Mode: waltz.LockRead + waltz.LockMode(r.IntN(3))})
	}
	if r.IntN(8) == 0 {
		tx.Key = fmt.Sprint("key-", r.Uint64N(5*a.Locks))
	}
	return tx
}

// heard raises the appender's high-water mark to a transaction that was committed or that
// caused a conflict.
func (a *Appender) heard(p waltz.Partition, id waltz.ID, err error) {
	if conflict, is := errors.AsType[*waltz.LockConflictError](err); is {
		id = conflict.TransactionID
	} else if err != nil {
		return
	}
	for old := a.marks[p].Load(); int64(id) > old && !a.marks[p].CompareAndSwap(old, int64(id)); old = a.marks[p].Load() {
		continue
	}
}

// look asks for a high-water mark and records the answer. While the server is away, there
// is no answer and nothing to record.
func (a *Appender) look(ctx context.Context, p waltz.Partition) error {
	asked := Now()
	if mark, err := a.Client.HighWaterMark(ctx, p); err == nil {
		a.heard(p, mark, nil)
		return a.Recorder.Write(history.Line{Look: &history.Look{
			Client: a.Name, Partition: p, Invoked: asked, Returned: Now(), Mark: mark,
		}})
	}
	return nil
}
