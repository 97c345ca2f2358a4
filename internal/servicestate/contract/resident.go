package contract

import (
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/base/shape"
	"github.com/waltz-log/waltz/internal/base/xslices"
)

// Resident is a build on one database of its service.
type Resident struct {
	*Build
	In      *Database
	Waiting bool  // see Presence
	Stray   Stray // only for [Catalog.Attend]
}

func (r Resident) String() string {
	text := fmt.Sprintf("%s has build %.12s, Version %d, Fence %d", r.In, r.ID, r.Terms.Version, r.Terms.Number)
	if r.In.Partitions != nil {
		text += ", partitions " + r.In.Partitions.Text()
	}
	return text
}

// Residents returns the builds that run on some databases of the service.
func (s *Service) Residents(databases []*Database) (all []Resident) {
	for _, d := range databases {
		for _, instance := range slices.Sorted(maps.Keys(d.Instances)) {
			if b := s.buildOf(instance); b != nil {
				all = xslices.AppendNew(all, Resident{Build: b, In: d, Waiting: d.Instances[instance].Waiting})
			}
		}
	}
	return all
}

// replaces reports whether r deploys to the place of another resident: to its database, or as its next version.
func (r Resident) replaces(old Resident) bool {
	if r.In.Identity == old.In.Identity {
		return true
	}
	sameSite := old.In.Site == r.In.Site || old.In.Site == ""
	related := r.In.OneVersion || r.In.ID == old.In.ID
	return sameSite && related && r.Terms.Version > old.Terms.Version
}

// Protected returns the residents of other databases that r must not harm. A younger database without a name may be
// on a laptop, so it makes nobody wait.
func (c *Catalog) Protected(r Resident) []Resident {
	s := c.Entry(r.Service)
	return slices.DeleteFunc(s.Residents(s.Peers(r.In)), func(other Resident) bool {
		stray := other.In.Site == "" && other.In.Rank > r.In.Rank
		return stray || r.replaces(other) || other.replaces(r)
	})
}

// serving returns the protected residents that have something to lose. So waiting instances never hold each other up.
func (c *Catalog) serving(r Resident) []Resident {
	return slices.DeleteFunc(c.Protected(r), func(other Resident) bool { return other.Waiting })
}

// TakeoverWait says for whom the takeover of a resident must wait, or returns "". It takes each listed instance for
// alive, so it only predicts. [Catalog.TakeoverWaitAmong] decides.
func (c *Catalog) TakeoverWait(r Resident) string {
	s := c.Entry(r.Service)
	return c.TakeoverWaitAmong(r, s.Residents(s.Databases))
}

// TakeoverWaitAmong is like TakeoverWait, but only some residents count as successors: see [Catalog.Answered].
func (c *Catalog) TakeoverWaitAmong(r Resident, alive []Resident) string {
	behind := slices.DeleteFunc(c.serving(r), func(old Resident) bool {
		succeeds := func(next Resident) bool { return next.replaces(old) && next.sameTerms(r.Build) }
		return old.sameTerms(r.Build) || slices.ContainsFunc(alive, succeeds)
	})
	if len(behind) == 0 {
		return ""
	}
	return "the takeover waits, because " + xslices.Join(behind, ", and ", Resident.String) + ": " + deployThere
}

// UseWaits returns why a resident's transactions with some new uses would stop an instance on another database.
// A successor there does not end the wait, because it may have crashed. The old instances must have gone.
func (c *Catalog) UseWaits(r Resident, uses []Use) (all []Conflict) {
	uses = slices.DeleteFunc(slices.Clone(uses), func(u Use) bool { return slices.Contains(c.Entry(r.Service).Writes, u) })

	for _, other := range c.serving(r) {
		if other.sameTerms(r.Build) { // otherwise the fence stops one of the two
			all = append(all, r.ofOwnUses(other, uses)...)
		}
	}
	return distinct(all)
}

// ofOwnUses mirrors the decoder, which is stricter with its own service: any unknown kind or field stops it.
func (r Resident) ofOwnUses(reader Resident, uses []Use) (all []Conflict) {
	p := pair{r.Build, reader.Build}
	for _, u := range uses {
		k := r.Kind(u.Kind)
		read := reader.Kind(u.Kind)
		switch {
		case k == nil, k.ReadOnly:
		case !reader.knows(u.Kind):
			all = append(all, p.conflict(MissingKind, k, "its data", true))
		case read == nil, k.field(u.Field) == nil, shape.Covers(read.Ignoring, u.Field):
		case read.lacks(u.Field):
			all = append(all, p.conflict(MissingField, k, u.Field, true))
		default:
			all = append(all, p.ofField(k, u)...)
		}
	}
	return reader.locate(all)
}

// Contradictions compares a resident's functions with those that decide on other databases under the same Fence.
func (c *Catalog) Contradictions(r Resident) (all []Conflict) {
	for _, other := range c.Protected(r) {
		p := pair{r.Build, other.Build}
		for _, k := range r.Kinds {
			for _, table := range k.Changes {
				if other.Terms.Number == r.Terms.Number && other.applies(k.Header, table) {
					all = append(all, other.locate(p.ofSamples(k, table, true))...)
				}
			}
		}
	}

	// The databases of a service share its fence, so a Before is safe.
	return distinct(slices.DeleteFunc(all, func(conflict Conflict) bool { return conflict.Sort == Earlier }))
}

// locate notes that the resident is the reader in some conflicts.
func (r Resident) locate(all []Conflict) []Conflict {
	for i := range all {
		all[i].Database = r.In.String()
	}
	return all
}

// CheckSite returns an error if a new database needs a site, and has none.
func (c *Catalog) CheckSite(r Resident) error {
	all := c.Entry(r.Service).Databases
	named := xslices.Find(all, func(d *Database) bool { return d.Site != "" && d.Rank == all[0].Rank })
	if named == nil || r.In.Site != "" {
		return nil
	}
	return fmt.Errorf("this database is new and has no site, but the service has %s: to replace that database or to add one, "+
		"set WALTZ_SITE or Options.Site; to try a build, use a log of your own, because it would run the service's effects", named)
}
