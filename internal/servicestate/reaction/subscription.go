package reaction

import (
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Subscribed reports whether the lane is a subscription's. Its tasks end in their order, and [Claim.Settled] is
// the only record of that. A task has an outcome only if an operator has discarded it.
func (c *Claim) Subscribed() bool { return c.Source == SubscriptionSource }

// Filling reports whether a subscription is still delivering the events from before it existed.
func (c *Claim) Filling() bool { return c.Subscribed() && c.Settled < c.Start }

// Kinds has the kinds of a subscription, each with the last transaction before it was added. That is None for the
// first kinds. Claims share the map, so nobody changes it.
type Kinds map[txn.Header]txn.ID

// addedHere stands for the ID of the claim that adds a kind. [Claim.Placed] replaces it.
const addedHere txn.ID = -2

// Adds reports whether the kinds belong to a claim that adds one, and is not committed yet.
func (k Kinds) Adds() bool { return slices.Contains(slices.Collect(maps.Values(k)), addedHere) }

// Precedes reports whether a transaction is from before its kind was added. Such a transaction is never delivered,
// because an earlier release may have delivered later ones.
func (k Kinds) Precedes(h txn.Header, id txn.ID) bool {
	after, listed := k[h]
	return listed && id <= after
}

func (k Kinds) placed(id txn.ID) Kinds {
	placed := maps.Clone(k)
	for h, after := range k {
		if after == addedHere {
			placed[h] = id
		}
	}
	return placed
}

// Subscription is what a release declares about a subscription.
type Subscription struct {
	Headers       []txn.Header
	Dropped       []txn.Header // kinds that it no longer wants
	FromBeginning bool
}

// First returns the kinds for the first claim.
func (s *Subscription) First() Kinds { return s.Next(nil).placed(txn.None) }

// Next returns the kinds that an instance of the release records at its start. A kind that the release merely lacks stays.
func (s *Subscription) Next(last Kinds) Kinds {
	next := Kinds{}
	for _, h := range s.Headers {
		next[h] = addedHere
	}
	for h, after := range last {
		if !slices.Contains(s.Dropped, h) {
			next[h] = after
		}
	}
	return next
}

// Lacks returns the recorded kinds that the release does not deliver. s is nil only if there are no kinds.
func (s *Subscription) Lacks(recorded Kinds) (lacked []txn.Header) {
	for h := range recorded {
		if !slices.Contains(s.Headers, h) {
			lacked = append(lacked, h)
		}
	}
	slices.Sort(lacked)
	return lacked
}
