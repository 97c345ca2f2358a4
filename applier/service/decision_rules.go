package service

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/txcontext"
)

// unlockedReads names the calls of one execution that have taken no lock.
type unlockedReads struct {
	query string // a query or a report, which the lock of a parent row can protect
	get   string // a Get, with the reason

	forbidden error // of a read from the extension
}

// checkUnlockedReads returns an error if the transaction may depend on a read that no lock protects. Any
// row that the function has read itself counts as the parent of a query's rows.
func (d *Decision) checkUnlockedReads() error {
	kind := d.put.Kind.Name
	switch {
	case d.unlocked.forbidden != nil:
		return d.unlocked.forbidden
	case d.unlocked.get != "":
		return fmt.Errorf("a decision puts %q after %s, and no lock protects that read: "+
			"decide on rows that Read can lock, or take two steps with a follow-up; if an outdated value does no harm, get it before the decision", kind, d.unlocked.get)
	case d.unlocked.query != "" && len(d.reads) == d.putReads:
		return fmt.Errorf("a decision puts %q after %s, and no lock protects the result: "+
			"decide on an index of NewGroup or NewUnique instead, or first Read a row that changes whenever the result does, such as the parent of the rows", kind, d.unlocked.query)
	}
	return nil
}

// checkKeyOwner returns ErrKeyReused if another service has committed the transaction that has a key
// of Decide, and ErrVoid if that transaction is void. It costs a read of the log.
func (d *decider) checkKeyOwner(ctx context.Context, res txcontext.Result) (txcontext.Result, error) {
	if !res.AlreadyDone {
		return res, nil
	}
	first, err := d.fetchDone(ctx, res)
	if err != nil {
		return notDone(res.Partition), err
	}
	if d.signature.OtherService(first) {
		return notDone(res.Partition), errOtherService
	}
	if err := d.checkNotVoid(ctx, first); err != nil {
		return notDone(res.Partition), err
	}
	return res, nil
}

// errOtherService is ErrKeyReused for a key of Decide.
const errOtherService = keyReusedError("another service has used this idempotency key: begin the keys of Decide with the name of the service, or use Do")
