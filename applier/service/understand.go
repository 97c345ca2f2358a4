package service

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/applier/service/internal/registry"
	"github.com/waltz-log/waltz/applier/service/internal/rowtype"
	"github.com/waltz-log/waltz/waltz"
)

// ErrOutdated means that an instance has ended before a transaction that it does not fully understand. That has a kind or
// a field which the instance lacks, or a newer version of the service writes it into a table which the instance lacks.
var ErrOutdated = registry.ErrOutdated

// decoded is a transaction from the log.
type decoded struct {
	c waltz.Committed
	*parsed
	failed error // why it becomes a dead letter
}

// leftOut stands for the data of a kind that the service does not have.
var leftOut = &parsed{}

// keys returns the names of the rows and entities that the transaction changes. If it becomes a dead letter,
// later transactions with the same ones wait.
func (d *decoded) keys() (all []string) {
	for i := range d.entities {
		all = append(all, d.entities[i].name())
	}
	for i := range d.writes {
		all = append(all, d.writes[i].name())
	}
	return all
}

// stop is the reason why an instance must not go beyond a transaction.
type stop struct {
	text     string
	outdated bool
	header   waltz.Header // of the kind that it lacks, whose name is not in the text; otherwise 0
}

func (s *stop) Error() string { return s.text }

func (s *stop) Is(target error) bool { return s.outdated && target == ErrOutdated }

// decode reads a transaction for the tables or for the memory. If the instance does not understand it, it ends at once:
// another one may be faster at the tables, and this one would go on deciding.
func (s *Service) decode(c waltz.Committed) (*decoded, error) {
	d, err := s.understand(c)
	if reason, is := err.(*stop); is { //nolint:errorlint // understand does not wrap it
		err = s.stopAt(reason)
	}
	return d, err
}

// stopAt ends the instance, and returns an error with which the applier stops, too.
func (s *Service) stopAt(reason *stop) error {
	s.stopOnce.Do(func() { s.stopped <- reason })
	return applier.WithClass(applier.ClassConfiguration, reason)
}

// understand reads a transaction. It judges only by the log, so it does the same on every instance and in every rebuild.
func (s *Service) understand(c waltz.Committed) (_ *decoded, err error) {
	d, k := &decoded{c: c, parsed: leftOut}, s.events.byHeader[c.Header]
	if k == nil {
		return d, s.mayLeaveOut(&d.c)
	}
	own := s.signature.own(&d.c)
	if d.parsed, err = s.recent.parse(k, &d.c); err != nil {
		switch {
		case own, k.write != nil && s.changedTable(&d.c) != nil: // it was read back before its append
			return d, outdated(&d.c, "this instance can't read the kind %q: %v", k.name, err)
		case k.write != nil:
			d.failed, err = err, nil
		}
		return d, err
	}
	if own && !k.json && len(k.ignoring) == 0 && k.hasMoreFields(&d.c) {
		return d, outdated(&d.c, "the kind %q has more fields than this instance knows: start the version that has them; to leave them out on purpose, declare the kind with Ignoring", k.name)
	}
	for _, path := range d.found.Unknown {
		if !own && k.write == nil || k.ignores(path) {
			continue
		}
		d.failed = fmt.Errorf("this instance does not know the field %q of the kind %q: start the version that has it; if it was renamed, keep its old name in a json tag; to leave it out on purpose, declare the kind with Ignoring(%[1]q)", path, k.name)
		if own || s.changedTable(&d.c) != nil { // otherwise it may be a slip of the pen, and must not stop the service
			return d, outdated(&d.c, "%v", d.failed)
		}
	}
	d.failed = cmp.Or(d.failed, d.parsed.failed)
	if c.Stamp == 0 { // a dead letter is retried, and has lost its locks
		return d, nil
	}
	return d, s.checkUses(d, own)
}

func outdated(c *waltz.Committed, format string, args ...any) *stop {
	return &stop{text: fmt.Sprintf("transaction %d of partition %d: ", c.ID, c.Partition) + fmt.Sprintf(format, args...), outdated: true}
}

// changedTable returns a table of the service that a transaction says it changes, or nil.
func (s *Service) changedTable(c *waltz.Committed) *table {
	for _, t := range s.events.tables {
		if c.Took(t.subject.marker()) {
			return t
		}
	}
	return nil
}

// mayLeaveOut returns an error if a transaction of an unknown kind concerns the service.
func (s *Service) mayLeaveOut(c *waltz.Committed) error {
	if s.events.ignored[c.Header] {
		return nil
	}
	const remedy = "start the version that has it; if it was renamed, declare it under its old name; or leave it out on purpose, with Ignore"
	var reason *stop
	if s.signature.own(c) {
		reason = outdated(c, "this service has appended a kind that this instance does not know: %s", remedy)
	} else if t := s.changedTable(c); t != nil {
		reason = outdated(c, "another service changes the table %s with a kind that this instance does not know: %s", t.name, remedy)
	}
	if reason != nil {
		reason.header = c.Header
		return reason
	}
	for name, twins := range s.events.subjects {
		if c.Took(twins[0].marker()) {
			s.warnOnce(warning{"unknown kind", string(name)}, "another service changes an entity with a kind that this one leaves out, so decisions on it may be wrong: declare the kind, or leave it out on purpose, with Ignore", "entity", name, "header", c.Header)
		}
	}
	s.toldLeftOut.Do(func() {
		s.logger.Info("the log has kinds of transactions that this service leaves out: that is right if they belong to other services, and wrong if a kind was renamed", "partition", c.Partition)
	})
	return nil
}

// checkUses checks that a transaction is in the partition of what it changes, and has taken the locks.
func (s *Service) checkUses(d *decoded, own bool) error {
	c := &d.c
	for i := range d.entities {
		u := &d.entities[i].use
		if p := s.partition(u); p != c.Partition && own {
			return misplaced(c, u, p)
		} else if p != c.Partition {
			s.warnOnce(warning{"misplaced", string(u.of.name)}, "a transaction is in another partition than the entity that it changes, so no lock protects decisions on it", "entity", u.name(), "partition", c.Partition, "transaction_id", c.ID)
		}
		switch by := s.events.unprotected[u.of.name]; {
		case d.kind.unlocked:
		case c.Took(u.lock):
			if !own {
				by.CompareAndSwap(d.kind, nil)
			}
		case own && s.changedOthers(d):
			return renamedLock(c, u)
		case s.signature.otherService(c) && !c.Took(u.of.marker()):
			by.Store(d.kind)
		}
	}
	for i := range d.writes {
		u := &d.writes[i].use
		switch p := s.partition(u); {
		case p != c.Partition && own:
			return misplaced(c, u, p)
		case d.failed != nil:
		case p != c.Partition:
			d.failed = fmt.Errorf("it changes %s, which belongs to partition %d: append it there, or place the table with PartitionBy as its writer does", u, p)
		case c.Took(u.lock), d.kind.unlocked:
		case own && s.changedOthers(d):
			return renamedLock(c, u)
		case !own:
			d.failed = fmt.Errorf("it changes %s without its lock: its writer must take the lock %s with that key; if no decision depends on the row, declare the kind with AcceptUnlocked", u, u.of.name)
		case s.signature.exact(c) && c.Took(u.of.marker()): // otherwise it is from a version that did not change this row
			d.failed = fmt.Errorf("it changes %s without its lock: the function of its kind has named other rows before the append; if it was changed, raise Options.Version", u)
		}
	}
	return nil
}

// subjectsMax is the largest number of tables and entities in one transaction that changedOthers looks for.
const subjectsMax = 64

// changedOthers reports whether a transaction has changed a table or an entity that this program neither has nor ignores.
func (s *Service) changedOthers(d *decoded) bool {
	known := 0
	for _, twins := range s.events.subjects {
		if d.c.Took(twins[0].marker()) {
			known++
		}
	}
	for _, name := range d.kind.ignoring {
		if name == "*" {
			return false
		}
		if s.events.subjects[waltz.LockName(name)] == nil && d.c.Took(changesLock.Text(name)) {
			known++
		}
	}
	for n := known + 1; n <= subjectsMax; n++ {
		if d.c.Took(countLock.Int(int64(n))) {
			return true
		}
	}
	return false
}

// renamedLock is for a transaction that has locked something else in the place of a row. Two versions that don't share their locks must
// not decide side by side.
func renamedLock(c *waltz.Committed, u *use) *stop {
	return &stop{text: fmt.Sprintf("transaction %d of partition %d changes %s, and has locked it under another name than %q: keep the old name, for a table with LockName; or stop all instances that use it, and declare the kind with Ignoring and that name", c.ID, c.Partition, u, u.of.name)}
}

func misplaced(c *waltz.Committed, u *use, p waltz.Partition) *stop {
	return &stop{text: fmt.Sprintf("transaction %d of partition %d changes %s, which this program places in partition %d: what has transactions can't move, so keep its name, and Together or PartitionBy as they were", c.ID, c.Partition, u, p)}
}

// named returns the reason with the name of the unknown kind, if the log tells it soon.
func (s *Service) named(ctx context.Context, reason *stop) error {
	if reason.header == 0 {
		return reason
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), declareWait)
	defer cancel()
	if names, _ := s.log.Kinds(ctx); names[reason.header] != "" { // the header will do
		return fmt.Errorf("kind %q, %w", names[reason.header], reason)
	}
	return fmt.Errorf("header %d, %w", reason.header, reason)
}

// remember says how a committed transaction changes the values in memory.
func (s *Service) remember(c waltz.Committed) ([]memory.Change, error) {
	d, err := s.decode(c)
	if err == nil {
		err = s.checkOmissions(d)
	}
	if err != nil || d.kind == nil {
		return nil, err
	}
	all := make([]memory.Change, 0, len(d.entities)+len(d.writes))
	for i := range d.entities {
		e := &d.entities[i]
		all = append(all, d.under(e.remember, e.lock))
		for _, twin := range s.events.subjects[e.of.name] {
			if slices.Contains(d.kind.subjects, twin) {
				continue
			}
			if change, fits := twin.changed(e.typedKey); fits {
				all = append(all, change)
			}
		}
	}
	// This version has checked its own transactions on the same rows. Of others, only the tables can tell whether they fail.
	checked := d.failed == nil && s.signature.exact(&d.c)
	for i := range d.writes {
		checked = checked && d.c.Took(d.writes[i].lock)
	}
	for i := range d.writes {
		w := &d.writes[i]
		if !checked {
			all = append(all, d.under(w.of.table.memory.Changed(w.key), w.lock))
			continue
		}
		all = append(all, w.of.table.memory.Becomes(w.key, func(old rowtype.Row) rowtype.Row {
			row, err := w.apply(old)
			if err != nil {
				panic(err) // the memory then asks the tables
			}
			return row
		}))
	}
	return all, nil
}

func (d *decoded) under(c memory.Change, lock waltz.LockID) memory.Change {
	if d.kind.unlocked {
		return c
	}
	return c.Under(lock)
}
