package partition

import (
	"fmt"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/wire"
)

// DamagedError says that a partition stays closed, because everything that a store
// session could open on is damaged. Damaged records in the log alone do not close a
// partition.
type DamagedError struct {
	Partition txn.Partition
	Err       error // from the storages
}

func (e *DamagedError) Error() string {
	return fmt.Sprintf("partition %d stays closed: %v", e.Partition, e.Err)
}

// Unwrap returns the error of the storages.
func (e *DamagedError) Unwrap() error { return e.Err }

// closure is the reason why a partition is not open.
type closure struct {
	err     error
	damaged bool        // it is damage, so waiting does not help
	final   *wire.Error // the refusal, if the partition never opens again here; otherwise nil
}

// cause returns the reason for this process, with the chain of errors.
func (c *closure) cause(p txn.Partition) error {
	if c.damaged {
		return &DamagedError{Partition: p, Err: c.err}
	}
	return fmt.Errorf("partition %d is not open: %w", p, c.err)
}

// refusal returns the reason for clients. Unless it is damage, or the partition is closed for
// good, it may pass.
func (c *closure) refusal(p txn.Partition) *wire.Error {
	if c.final != nil {
		return c.final
	}
	reason := wire.Unavailable
	if c.damaged {
		reason = wire.Corrupt
	}
	return wire.Refuse(reason, "%v", c.cause(p))
}

// damaged reports whether an error says that the log is damaged. It knows the errors of a
// session and those of Partition.Read.
func damaged(err error) bool {
	reason, _ := wire.ReasonOf(err)
	return reason == wire.Corrupt || record.IsCorrupt(err)
}

// damageEnd returns the last transaction of the damage that begins at transaction bad.
// The transaction after it can be read, or the damage reaches last.
//
// A session does not say how far damage reaches, and a storage may have lost a whole
// segment. So damageEnd doubles its steps until it finds a transaction that can be read,
// and then halves the range in between. It may miss a short range that can be read
// between two damaged ones. Callers treat everything up to the end as damaged.
func damageEnd(bad, last txn.ID, read func(txn.ID) error) (txn.ID, error) {
	good := last + 1 // if there is none
	for step := txn.ID(1); bad+step < good; step *= 2 {
		switch err := read(bad + step); {
		case err == nil:
			good = bad + step
		case !damaged(err):
			return bad, err
		default:
			bad += step
		}
	}
	for bad+1 < good {
		middle := bad + (good-bad)/2
		switch err := read(middle); {
		case err == nil:
			good = middle
		case !damaged(err):
			return bad, err
		default:
			bad = middle
		}
	}
	return bad, nil
}
