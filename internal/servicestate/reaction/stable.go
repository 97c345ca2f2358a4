package reaction

import "github.com/waltz-log/waltz/internal/base/txn"

// Stable says from where the tasks of a lane have stable keys. Once a claim has it, all later ones do.
//
// Releases that don't know stable keys would call a provider with another key. So the claims and
// requests of such a lane are in a field that they don't read. They see a claim which says that
// all causes are settled forever, and so they never have a task.
type Stable struct {
	// After is the last transaction whose tasks have keys from their position. The first such claim
	// can't know its own ID, and has Here instead.
	After txn.ID `json:"after"`
	Here  bool   `json:"here,omitempty"`
	Log   string `json:"log"` // the ID of the oldest ancestor, or of the log if it has none
}

// StableMarker is the name of a reaction that does not exist. Earlier releases of Waltz have
// committed a claim for it, which readers skip.
const StableMarker = "waltz.StableEffectKeys"

// hiddenID is after every transaction.
const hiddenID txn.ID = 1 << 62

// stored is a [Record] as it is in the log.
type stored struct {
	Record
	Hidden *hidden `json:"stable,omitempty"`
}

// hidden is the part of a record that earlier releases must not see.
type hidden struct {
	Claim *Claim `json:"claim,omitempty"`
	Range *Range `json:"range,omitempty"`
}

func hide(r Record) stored {
	s := stored{Record: r}
	switch c := r.Claim; {
	case c != nil && c.Stable != nil:
		s.Hidden = &hidden{Claim: c}
		s.Claim = &Claim{Number: c.Number, Owner: StableMarker, Header: c.Header, Start: hiddenID, Settled: hiddenID, Log: c.Log}
	case r.Range != nil && r.Stable:
		s.Hidden = &hidden{Range: r.Range}
		s.Range = nil
	}
	return s
}

func (s stored) reveal() Record {
	if s.Hidden != nil {
		s.Claim = s.Hidden.Claim
		s.Range = s.Hidden.Range
		s.Stable = s.Range != nil
	}
	return s.Record
}

// Partial reports whether an earlier release has made this claim for a lane with stable keys. That
// happens only if its own command has asked for a retry. Only Number and Owner are valid: see
// [Claim.Completed].
func (c *Claim) Partial() bool { return c.Start == hiddenID }

// Completed returns a partial claim with the state of an earlier one. Other claims stay as they are.
func (c Claim) Completed(earlier Claim) Claim {
	if !c.Partial() {
		return c
	}
	earlier.Number = c.Number
	earlier.Owner = c.Owner
	earlier.ID = c.ID
	return earlier
}

// Placed returns the claim as it is meant when it is in the transaction id.
func (c Claim) Placed(id txn.ID) Claim {
	c.ID = id
	c.Kinds = c.Kinds.placed(id)
	c.Stable = c.Stable.placed(id)
	c.StableMessages = c.StableMessages.placed(id)
	return c
}

func (s *Stable) placed(id txn.ID) *Stable {
	if s == nil || !s.Here {
		return s
	}
	return &Stable{After: id, Log: s.Log}
}

// SwitchedAfter reports whether the lane had keys from positions, and has switched to stable ones after a transaction,
// or has yet to switch.
func (c *Claim) SwitchedAfter(id txn.ID) bool {
	if c.Subscribed() {
		return c.StableMessages == nil || c.StableMessages.After > id
	}
	return c.Stable == nil || c.Stable.After > max(id, c.Start)
}
