package service

import (
	"fmt"

	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/applier/service/internal/registry"
	"github.com/waltz-log/waltz/waltz"
)

// subject is an entity or a table of any type: something that decisions read and transactions change.
type subject struct {
	name      waltz.LockName
	placement placement
	table     *table    // nil for an entity
	entity    anyEntity // nil for a table
	// changed says that the value in memory must be read again. It is false if key has another type.
	changed func(key any) (memory.Change, bool)
}

// placement says how the partition of a row or an entity is chosen. The texts are stored.
type placement string

const (
	together placement = "together"
	byOwnKey placement = "by its own key"
	byFunc   placement = "by PartitionBy"
)

func (s *subject) declared() registry.Subject {
	if s.table != nil {
		return registry.Subject{Sort: registry.Kept, Name: s.table.name, Lock: string(s.name), Placement: string(s.placement)}
	}
	return registry.Subject{Sort: registry.Entity, Name: string(s.name), Placement: string(s.placement)}
}

// use is one row or one entity.
type use struct {
	of   *subject
	key  string // as text
	lock waltz.LockID
	home string // the key that chooses its partition, with byFunc
}

// name returns the name under which it is quarantined.
func (u *use) name() string { return string(u.of.name) + ":" + u.key }

// String names it in messages.
func (u *use) String() string { return fmt.Sprintf("%s %.100q", u.of.declared().Name, u.key) }

// partitionKey returns the key that chooses the partition. It is false for what stays together.
func (u *use) partitionKey() (key string, spread bool) {
	if u.of.placement == byOwnKey {
		return u.name(), true
	}
	return u.home, u.of.placement == byFunc
}

// beside reports whether two rows are in the same partition of every log.
func (u *use) beside(other *use) bool {
	if u.of == other.of && u.key == other.key {
		return true
	}
	key, spread := u.partitionKey()
	otherKey, otherSpread := other.partitionKey()
	return spread == otherSpread && key == otherKey
}

func (u *use) where() string {
	if key, spread := u.partitionKey(); spread {
		return fmt.Sprintf("%s is placed by the key %.100q", u, key)
	}
	return fmt.Sprintf("%s is among what stays together", u)
}

// partition returns the partition of a row.
func (s *Service) partition(u *use) waltz.Partition {
	if s.partitions == 1 {
		return 0
	}
	if key, spread := u.partitionKey(); spread {
		return s.log.PartitionFor(key)
	}
	return 0
}

// place checks that a row is in the partition of the decision, on this log and on any other.
func (d *Decision) place(u *use) error {
	switch {
	case d.err != nil:
		return d.err
	case d.placing:
		d.first = *u
		return d.fail(errPlaced)
	case d.home.of == nil && d.first.of != nil && d.key != "" && !u.beside(&d.first):
		return d.fail(fmt.Errorf("the decision has begun with %s, and now with %s, so a repeated request could commit in another partition: take new IDs from Decision.NewID, and the time from Decision.Now", &d.first, u))
	case d.home.of == nil:
		d.home = *u
	case u.beside(&d.home):
		return nil
	case u.of.placement != byOwnKey || d.home.of.placement != byOwnKey:
		return d.fail(fmt.Errorf("%s, but %s: a decision can only use what is in one partition, so place both together, or by the same key; see Together and PartitionBy", d.home.where(), u.where()))
	default:
		d.s.warnOnce(warning{"two entities", string(u.of.name)}, "a decision uses two entities that are placed by their own keys, which fails on a log with several partitions: declare them with Together or PartitionBy", "entity", u.of.name, "other", d.home.of.name)
	}
	if p := d.s.partition(u); p != d.partition {
		return d.fail(fmt.Errorf("%s is in partition %d, but the decision began in partition %d: a transaction can only use entities of one partition; see Together and PartitionBy", u.name(), p, d.partition))
	}
	return nil
}
