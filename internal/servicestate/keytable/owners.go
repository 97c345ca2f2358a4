package keytable

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/pglog/identity"
	"github.com/waltz-log/waltz/waltz"
)

// ownerRows each list the owners of the table at one location. A copy of the table is at a new location, so it
// begins without an owner.
const ownerRows = "owner."

// RecordsOwners is a row which says that the table's owners are recorded, so a location without one is free. The first
// claim adds it, and so does a restore into an empty table. A table of an earlier release may belong to anybody.
var RecordsOwners = Swap{Name: ownerRows + "recorded", Content: "-"}

// ErrOtherLog means that a log must neither destroy nor replace a key in a table.
var ErrOtherLog = errors.New("the table of keys belongs to another log, or to another copy of this log")

// owner is a log whose erasures destroy the keys of a realm.
type owner struct {
	Realm string `json:"realm"`
	Log   string `json:"log"`
	// Rank orders the databases that have copies of the log, and the highest one owns the table. For production, it
	// is the Unix time of the last promotion in microseconds, or 0.
	Rank int64 `json:"rank"`
}

const (
	rankStaging     = -2
	rankUnconfirmed = -1
)

// standing is what decides whether a log owns a table.
type standing struct {
	location
	rows   map[string]string
	owners []owner // at this location

	log          string
	rank         int64
	sameDatabase bool // the log and the table are copied and fail over together, and no other log is there
}

func (t Table) standingOf(ctx context.Context, log *waltz.Client) (s standing, err error) {
	keeper := identity.Of(log)
	v, err := keeper.Read(ctx)
	if movesNow := keeper != nil && err == nil && v.Record.Promoted.Equal(v.Now); movesNow && !v.Staging {
		v, err = keeper.Check(ctx, identity.Witness{}) // the time of a promotion is final only once it is stored
	}
	if err != nil {
		return s, err
	}

	if s.location, err = t.locate(ctx); err != nil {
		return s, err
	}
	if s.rows, err = t.Get(ctx, s.byServer, s.byAddress, RecordsOwners.Name); err != nil {
		return s, err
	}
	if err := json.Unmarshal([]byte(cmp.Or(s.rows[s.byServer], s.rows[s.byAddress], "[]")), &s.owners); err != nil {
		return s, fmt.Errorf("read the owners of waltz_personal_keys: %w: delete its rows whose names begin with %q", err, ownerRows)
	}

	s.log = log.LogID()
	s.sameDatabase = s.logs == 1 && strings.HasPrefix(v.Run+"/"+v.Schema, s.server)
	elsewhere := v.Doubt != "" && v.Doubt != identity.OtherTimeline // a failover at production's address is no copy
	switch {
	case v.Staging:
		s.rank = rankStaging
	case elsewhere && !s.sameDatabase:
		s.rank = rankUnconfirmed
	default:
		s.rank = max(0, v.Record.Promoted.UnixMicro())
	}
	return s, nil
}

// CheckOwner returns [ErrOtherLog] if the table is known to take its erasures from other logs only. It does not
// change the table.
func (t Table) CheckOwner(ctx context.Context, log *waltz.Client) error {
	s, err := t.standingOf(ctx, log)
	isThisLog := func(o owner) bool { return o.Log == s.log && min(o.Rank, 0) == min(s.rank, 0) }
	if err == nil && len(s.owners) > 0 && !slices.ContainsFunc(s.owners, isThisLog) {
		return ErrOtherLog
	}
	return err
}

// Claim asks that a log's erasures may destroy the keys of some realms.
type Claim struct {
	Log    *waltz.Client
	Realms []string
	// ReadPast reports whether the table has followed a log beyond some positions, or at all if they are nil.
	ReadPast func(ctx context.Context, logID string, cuts []waltz.ID) (bool, error)
	Force    bool // an operator has said that the table is this log's, and no other's
	DryRun   bool // only the verdict is wanted
}

// Claim records a log as an owner, or returns [ErrOtherLog]. Call it before each destruction, and also regularly:
// it carries the owners over when one name of the table's location changes.
func (t Table) Claim(ctx context.Context, c Claim) error {
	for {
		s, err := t.standingOf(ctx, c.Log)
		if err != nil {
			return err
		}

		var verdict error
		owners := slices.Clone(s.owners)
		for _, realm := range c.Realms {
			if owns, err := s.owns(ctx, c, realm); err != nil {
				return err
			} else if !owns {
				verdict = ErrOtherLog
				owners = s.owners
				break
			}
			owners = slices.DeleteFunc(owners, func(o owner) bool { return c.Force && o.Realm == realm && o.Log != s.log })
			owners = withOwner(owners, owner{realm, s.log, s.rank})
		}

		data, _ := json.Marshal(owners) // its types can't fail
		content := string(data)
		stored := s.rows[s.byServer] == content && s.rows[s.byAddress] == content
		if stored || len(owners) == 0 || c.DryRun {
			return verdict
		}

		// Another log may be faster, so the next round gives the verdict.
		err = t.Write(ctx, RecordsOwners, Swap{s.byServer, s.rows[s.byServer], content}, Swap{s.byAddress, s.rows[s.byAddress], content})
		if err != nil {
			return err
		}
	}
}

func withOwner(owners []owner, added owner) []owner {
	i := slices.IndexFunc(owners, func(o owner) bool { return o.Realm == added.Realm && o.Log == added.Log })
	if i < 0 {
		return append(owners, added)
	}
	owners[i] = added
	return owners
}

// owns judges a claim for one realm. The order of its cases goes from the strongest evidence to the weakest.
func (s standing) owns(ctx context.Context, c Claim, realm string) (bool, error) {
	if knownCopy := s.rank < 0 && len(s.owners) > 0; c.Force && !knownCopy {
		return true, nil
	}

	// A realm without an owner goes with the other realms of its log.
	owners := slices.DeleteFunc(slices.Clone(s.owners), func(o owner) bool { return o.Realm != realm })
	taken := len(owners) > 0
	if !taken {
		owners = s.owners
	}
	if i := slices.IndexFunc(owners, func(o owner) bool { return o.Log == s.log }); i >= 0 {
		return s.sameDatabase || s.rank >= owners[i].Rank, nil
	}

	isFree := len(owners) == 0 && s.rows[RecordsOwners.Name] != ""
	switch {
	case isFree, s.sameDatabase && !taken:
		return true, nil
	case s.rank < 0:
		return false, nil
	}

	// Only a move hands an owner's table on. If an ancestor has continued after its backup, it may still be
	// production, and this log a trial of a restore or of a move.
	ancestors, err := c.Log.Ancestors(ctx)
	if err != nil {
		return false, err
	}
	onlyMoved := true
	for _, a := range slices.Backward(ancestors) {
		if continued, err := c.ReadPast(ctx, a.LogID, a.Cuts); err != nil || continued {
			return false, err
		}
		onlyMoved = onlyMoved && a.Moved
		if slices.ContainsFunc(owners, func(o owner) bool { return o.Log == a.LogID }) {
			return onlyMoved, nil
		}
	}

	if onlyMoved && !taken {
		return true, nil
	}
	return c.ReadPast(ctx, s.log, nil) // it has used the table before its owners were recorded
}
