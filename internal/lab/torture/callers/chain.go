package callers

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/lab/torture/history"
	"github.com/waltz-log/waltz/waltz"
)

// chainMax is the most transactions in one chain.
const chainMax = 8

// link is a transaction of a chain.
type link struct {
	name    string
	pending *waltz.Pending
}

// chain starts several transactions that rest on each other, and waits for all. They all write one
// lock, and some of their other locks meet, too.
func (a *Appender) chain(ctx context.Context, r *rand.Rand, p waltz.Partition, name string) error {
	var links []link
	last, hot := map[waltz.LockID]link{}, seat.ID(r.Uint64N(a.Locks))
	for i := range 2 + r.IntN(chainMax-1) {
		one := link{name: fmt.Sprint(name, "/", i)}
		tx := a.transaction(r, p, one.name)
		tx.Locks = append(tx.Locks, hot.Write())
		op, after := a.op(p, one.name, &tx), []waltz.After(nil)
		for _, l := range tx.Locks {
			if base, ok := last[l.LockID]; ok && l.Mode.Checks() {
				after = append(after, waltz.After{Lock: l.LockID, Pending: base.pending})
				op.After = append(op.After, history.After{Lock: txn.HashLock(string(l.Name), l.ID), Name: base.name})
			}
		}
		err := a.Recorder.Begin(op)
		if err != nil {
			return err
		}
		if one.pending, err = a.Client.Start(p, tx, after...); errors.Is(err, waltz.ErrClosed) {
			break
		} else if err != nil {
			return err
		}
		for _, l := range tx.Locks {
			if l.Mode.Marks() {
				last[l.LockID] = one
			}
		}
		links = append(links, one)
	}
	for _, one := range links {
		if err := a.await(ctx, r, p, one.name, one.pending.Wait); err != nil {
			return err
		}
	}
	return nil
}
