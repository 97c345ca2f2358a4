package history

import (
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// After says that a lock of an op was read on top of another op, its base. The op's mark does not
// count for that lock.
type After struct {
	Lock txn.LockHash
	Name string
}

func (o *Op) rests(l lock) bool {
	return slices.ContainsFunc(o.After, func(a After) bool { return l == lock{hash: a.Lock} })
}

// follows checks that each base of a transaction was the last one to take the lock (I5).
func (c *checker) follows(o *Op, id txn.ID, last map[lock]txn.ID) {
	for _, a := range o.After {
		l := lock{hash: a.Lock}
		if by, marked := last[l]; !marked || c.op(o.Partition, by).Name != a.Name {
			c.breach(Serializable, o.Partition, id, "%q rests on %q, which was not the last one to take lock %s", o.Name, a.Name, l)
		}
	}
}

// excused reports whether the bases of an op explain its conflict or its answer of stale: one of
// them was not committed, or the answer names that base or a later taker of the lock. A base itself is
// named if the partition was opened again after it.
func (c *checker) excused(o *Op) bool {
	return slices.ContainsFunc(o.After, func(a After) bool {
		base, in := c.at[a.Name]
		if !in {
			return true
		}
		cause := c.op(o.Partition, o.ID)
		return cause != nil && o.ID >= base.id && (o.Outcome == Stale || slices.Contains(cause.marks(), lock{hash: a.Lock}))
	})
}
