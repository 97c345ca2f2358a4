package model

import (
	"fmt"

	"github.com/waltz-log/waltz/waltz"
)

// Placement says how the partition of a row or an entity is chosen.
type Placement string

// The placements, as the deploy metadata stores them.
const (
	Together Placement = "together"
	ByOwnKey Placement = "by its own key"
	ByFunc   Placement = "by PartitionBy"
)

// Partitioner places rows and entities in the partitions of one log.
type Partitioner struct {
	Count  int
	ForKey func(key string) waltz.Partition // is not called if Count is 1
}

// Of returns the partition of a row or an entity.
func (p Partitioner) Of(u *Use) waltz.Partition {
	if p.Count == 1 {
		return 0
	}
	if key, spread := u.partitionKey(); spread {
		return p.ForKey(key)
	}
	return 0
}

// partitionKey returns the key that chooses the partition. It is false for what stays together.
func (u *Use) partitionKey() (key string, spread bool) {
	if u.Of.Placement == ByOwnKey {
		return u.Name(), true
	}
	return u.Home, u.Of.Placement == ByFunc
}

// Colocated reports whether two rows are in the same partition of every log.
func (u *Use) Colocated(other *Use) bool {
	if u.ID() == other.ID() {
		return true
	}
	key, spread := u.partitionKey()
	otherKey, otherSpread := other.partitionKey()
	return spread == otherSpread && key == otherKey
}

// Where describes the placement for messages.
func (u *Use) Where() string {
	if key, spread := u.partitionKey(); spread {
		return fmt.Sprintf("%s is placed by the key %.100q", u, key)
	}
	return fmt.Sprintf("%s is among what stays together", u)
}
