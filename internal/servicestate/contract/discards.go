package contract

import (
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// Discards are what operators have discarded in one copy. No window shows that, because a window with a dead letter
// is never compared.
type Discards struct {
	Copy
	Groups []DiscardGroup `json:"groups,omitempty"`
}

// DiscardGroup sums up the discarded transactions of one kind in one partition.
type DiscardGroup struct {
	Partition txn.Partition `json:"partition"`
	Kind      txn.Header    `json:"kind"`
	Count     int64         `json:"count"`
	IDSum     int64         `json:"id_sum"`
}

// ReadDiscards returns the discards in a service's tables.
func ReadDiscards(ctx context.Context, s viewstate.Store, service string) (all []DiscardGroup, _ error) {
	err := s.SumDiscards(ctx, viewstate.Service(service), func(p txn.Partition, kind txn.Header, count, idSum int64) {
		all = append(all, DiscardGroup{Partition: p, Kind: kind, Count: count, IDSum: idSum})
	})
	return all, err
}

// SetDiscards replaces the discards of a copy. It keeps only those of copies that are compared.
func (c *Comparison) SetDiscards(d Discards) {
	if old := c.discardsOf(d.Copy); old != nil {
		*old = d
	} else {
		c.Discards = append(c.Discards, &d)
	}

	c.Discards = slices.DeleteFunc(c.Discards, func(d *Discards) bool {
		return !slices.ContainsFunc(c.Tallies, func(t *Tally) bool { return slices.Contains(t.Copies[:], d.Copy) })
	})
}

func (c *Comparison) discardsOf(of Copy) *Discards {
	return xslices.Find(c.Discards, func(d *Discards) bool { return d.Copy == of })
}

// unequalDiscards returns the groups that only one of two copies has, although they change what both must agree on.
func (c *Comparison) unequalDiscards(p copyPair) (only [2][]DiscardGroup) {
	both := [2]*Discards{c.discardsOf(p.copies[0]), c.discardsOf(p.copies[1])}
	if both[0] == nil || both[1] == nil { // releases before 0.8.0 publish none
		return only
	}

	for side, d := range both {
		for _, g := range d.Groups {
			concernsOther := p.partitions[1-side].Has(g.Partition) && p.sharesKind(g.Kind)
			if concernsOther && !slices.Contains(both[1-side].Groups, g) {
				only[side] = append(only[side], g)
			}
		}
	}
	return only
}

// describeDiscards returns the same text for either order of two copies.
func describeDiscards(only [2][]DiscardGroup) string {
	first, second := fmt.Sprint(only[0]), fmt.Sprint(only[1])
	return min(first, second) + max(first, second)
}

// discardDifference returns the difference that unequal discards have caused, unless the rows were compared since.
func (c *Catalog) discardDifference(p copyPair) (_ Difference, found bool) {
	only := c.Comparison.unequalDiscards(p)
	var counts [2]int64
	for side, groups := range only {
		for _, g := range groups {
			counts[side] += g.Count
		}
	}

	found = counts != [2]int64{} && c.tallyOf(p).CheckedDiscards != describeDiscards(only)
	return Difference{Copies: p.copies, Discarded: counts}, found
}
