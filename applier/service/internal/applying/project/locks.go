package project

import (
	"fmt"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/waltz"
)

// checkLocks checks that a transaction is in the partition of what it changes, and has taken the
// locks.
func (d *Decoder) checkLocks(t *model.Transaction, own bool) error {
	if t.Kind.Follows {
		return nil
	}
	for i := range t.Entities {
		if err := d.checkEntity(t, &t.Entities[i].Use, own); err != nil {
			return err
		}
	}
	for i := range t.Locked() {
		if err := d.checkRow(t, &t.Writes[i].Use, own); err != nil {
			return err
		}
	}
	return nil
}

func (d *Decoder) checkEntity(t *model.Transaction, u *model.Use, own bool) error {
	c := &t.Committed
	if p := d.Partitioner.Of(u); p != c.Partition {
		if own {
			return misplaced(c, u, p)
		}
		if !t.Kind.Unlocked {
			const text = "transaction %d of partition %d changes an entity %s that belongs to partition %d, so no lock has protected the decisions on it: " +
				"append it there, or place the entity as its writer does; for imported history, declare the kind %q with AcceptUnlocked"
			d.Logger.Raise("misplaced "+u.Of.Name(), fmt.Sprintf(text, c.ID, c.Partition, u.Of.Name(), p, t.Kind.Name))
		}
	}
	switch by := d.unprotected[u.Of.LockName]; {
	case t.Kind.Unlocked:
	case c.Took(u.Lock):
		if !own {
			by.CompareAndSwap(t.Kind, nil)
		}
	case own && d.changedOthers(t):
		return renamedLock(c, u)
	case d.Signature.OtherService(c) && !c.Took(model.Marker(u.Of.LockName)):
		by.Store(t.Kind)
	}
	return nil
}

// CheckProtected returns an error if another service changes an entity without its lock, so that no
// decision may depend on it.
func (d *Decoder) CheckProtected(s *model.Subject) error {
	by := d.unprotected[s.LockName]
	if by == nil {
		return nil
	}
	if k := by.Load(); k != nil {
		return fmt.Errorf("another service changes the entity %q with the kind %q, and does not take its lock: give the entity the same name in all services, or declare the kind with AcceptUnlocked", s.LockName, k.Name)
	}
	return nil
}

func (d *Decoder) checkRow(t *model.Transaction, u *model.Use, own bool) error {
	c := &t.Committed
	needsNoMarker := t.Kind.PrivateIn(u.Of) && len(t.Kind.Subjects) == 1
	switch p := d.Partitioner.Of(u); {
	case p != c.Partition && own:
		return misplaced(c, u, p)
	case t.Failed != nil:
	case p != c.Partition:
		t.Failed = unlocked("it is in another partition than a row that it changes", "it changes %s, which belongs to partition %d: append it there, or place the table with PartitionBy as its writer does; if no decision reads the table, declare the kind with Follow", u, p)
	case c.Took(u.Lock), t.Kind.Unlocked:
	case own && d.changedOthers(t):
		return renamedLock(c, u)
	case !own:
		t.Failed = unlocked(lacksLock, "it changes %s without its lock: its writer must take the lock %s with that key; if no decision reads the table, declare the kind with Follow for it; for imported history, with AcceptUnlocked", u, u.Of.LockName)
	case d.Signature.Exact(c) && (needsNoMarker || c.Took(model.Marker(u.Of.LockName))): // otherwise its version did not change this row
		t.Failed = unlocked(lacksLock, "it changes %s without its lock: the function of its kind has named other rows before the append; if it was changed, raise Options.Version", u)
	}
	return nil //nolint:nilerr // a transaction that has failed stops nobody
}

const lacksLock = "it changes a row without its lock"

// unlocked returns the failure of a transaction that no lock has kept apart from decisions on a row.
func unlocked(reason, format string, args ...any) error {
	return &failure{fmt.Errorf(format, args...), applier.CodeHandler, reason}
}

// changedOthers reports whether a transaction has changed a table or an entity that this program
// neither has nor ignores.
func (d *Decoder) changedOthers(t *model.Transaction) bool {
	known := 0
	for name := range d.Program.Subjects {
		if t.Committed.Took(model.Marker(name)) {
			known++
		}
	}
	for _, ignored := range t.Kind.Ignoring {
		if ignored == "*" {
			return false
		}
		name := waltz.LockName(ignored)
		if d.Program.Subjects[name] == nil && t.Committed.Took(model.Marker(name)) {
			known++
		}
	}
	markers, _ := model.Markers(&t.Committed)
	return markers > known
}

// renamedLock is for a transaction that has locked a row under another name. Two versions that
// don't share their locks must not decide side by side.
func renamedLock(c *waltz.Committed, u *model.Use) *model.Stop {
	return &model.Stop{Text: fmt.Sprintf("transaction %d of partition %d changes %s, and has locked it under another name than %q: keep the old name, for a table with LockName; or stop all instances that use it, and declare the kind with Ignoring and that name", c.ID, c.Partition, u, u.Of.LockName)}
}

func misplaced(c *waltz.Committed, u *model.Use, p waltz.Partition) *model.Stop {
	return &model.Stop{Text: fmt.Sprintf("transaction %d of partition %d changes %s, which this program places in partition %d: what has transactions can't move, so keep its name, and Together or PartitionBy as they were", c.ID, c.Partition, u, p)}
}
