package contract

import (
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
)

// Copy identifies one set of a service's tables. A rebuild makes another copy.
type Copy struct {
	Service  string   `json:"service"`
	Database Identity `json:"database,omitzero"`
	Version  int      `json:"version,omitempty"`
}

func (c Copy) String() string {
	if c.Database.ID == "" {
		return fmt.Sprintf("%q (Version %d)", c.Service, c.Version)
	}
	return fmt.Sprintf("%q (Version %d on %s)", c.Service, c.Version, c.Database)
}

// mayBe takes an unknown database for any other, because releases before 0.7.0 drop identities.
func (c Copy) mayBe(other Copy) bool {
	sameDatabase := c.Database == other.Database || c.Database.ID == "" || other.Database.ID == ""
	return sameDatabase && c.Service == other.Service && c.Version == other.Version
}

// renamed reports whether a stored copy has become another by a new name of its site. A loaded dump has the ID of its
// original, too, but that original is still listed.
func (c *Catalog) renamed(stored, now Copy) bool {
	listed := slices.ContainsFunc(c.Entry(stored.Service).Databases, func(d *Database) bool { return d.Identity == stored.Database })
	stored.Database.Site = now.Database.Site
	return stored == now && !listed
}

// succeeds reports whether a copy has taken the place of another: in its database, or in its site.
func (c Copy) succeeds(old Copy) bool {
	return c.Service == old.Service && (c.Database.ID == old.Database.ID || c.Database.Site == old.Database.Site)
}

// Copy returns the tables on which a resident runs.
func (r Resident) Copy() Copy { return Copy{r.Service, r.In.Identity, r.Terms.Version} }

// copies returns the newest build of each copy that serves. For a stopped service, those are the copies that served last.
func (s *Service) copies() (all []Resident) {
	serving := slices.DeleteFunc(s.Residents(s.Databases), func(r Resident) bool { return r.Waiting || !r.Served })

	for _, b := range slices.Backward(s.Builds) {
		databases := s.Databases
		if len(databases) == 0 {
			databases = []*Database{{Partitions: b.Partitions}}
		}

		for _, d := range databases {
			r := Resident{Build: b, In: d}
			counts := slices.Contains(serving, r) || len(serving) == 0 && b.Served
			if counts && !slices.ContainsFunc(all, func(newer Resident) bool { return newer.Copy() == r.Copy() }) {
				all = append(all, r)
			}
		}
	}
	return all
}

// SharedColumns returns the columns, each with its table, that must be equal in two builds.
func (b *Build) SharedColumns(other *Build) (all []string) {
	for _, t := range b.Tables {
		for _, name := range b.Shared(other, t.Lock) {
			all = append(all, t.Lock+"."+name)
		}
	}
	return all
}

// copyPair is two copies that must agree.
type copyPair struct {
	copies     [2]Copy
	builds     [2]*Build
	partitions [2]partset.Set
	shared     []string
	partial    bool // see Tally
}

// shares reports whether a column must be equal. Within one service, that includes the tables that Follow changes.
func (p copyPair) shares(column string) bool {
	return p.copies[0].Service == p.copies[1].Service || slices.Contains(p.shared, column)
}

// sharesKind reports whether a kind changes columns that must be equal.
func (p copyPair) sharesKind(h txn.Header) bool {
	a, b := p.builds[0], p.builds[1]
	return a.Service == b.Service || slices.ContainsFunc(a.Tables, func(t *Table) bool {
		return a.applies(h, t.Lock) && b.applies(h, t.Lock) && len(a.Shared(b, t.Lock)) > 0
	})
}

func (c *Catalog) copyPairs() (all []copyPair) {
	var copies []Resident
	for _, s := range c.Services {
		copies = append(copies, s.copies()...)
	}

	for i, a := range copies {
		for _, b := range copies[i+1:] {
			p := copyPair{copies: [2]Copy{a.Copy(), b.Copy()}, partitions: [2]partset.Set{a.In.Partitions, b.In.Partitions}}
			p.builds = [2]*Build{a.Build, b.Build}
			p.shared = a.SharedColumns(b.Build)
			mustAgree := len(p.shared) > 0
			if a.Service == b.Service { // a successor may differ on purpose
				mustAgree = a.Terms.Number == b.Terms.Number && !a.replaces(b) && !b.replaces(a)
				p.partial = slices.ContainsFunc(a.Kinds, func(k *Kind) bool { return k.OwnSQL || len(k.Followed) > 0 })
			}

			if mustAgree && overlap(a.In.Partitions, b.In.Partitions) {
				all = append(all, p)
			}
		}
	}
	return all
}

// samePair reports whether two pairs have the same copies, in any order.
func samePair(a, b [2]Copy) bool { return matchPair(a, b, Copy.mayBe) }

// stillPair is like samePair, but follows the stored copies through a new name of their site.
func (c *Catalog) stillPair(stored, now [2]Copy) bool {
	return matchPair(stored, now, func(stored, now Copy) bool { return stored.mayBe(now) || c.renamed(stored, now) })
}

func matchPair(a, b [2]Copy, match func(a, b Copy) bool) bool {
	straight := match(a[0], b[0]) && match(a[1], b[1])
	crossed := match(a[0], b[1]) && match(a[1], b[0])
	return straight || crossed
}

// Compared returns a function that reports whether another copy may need the digests of a resident's column.
func (c *Catalog) Compared(r Resident) func(column string) bool {
	everything := len(c.Entry(r.Service).Peers(r.In)) > 0 || c.expectsSite(r)
	var shared []string
	for _, other := range c.peers(r.Build) {
		shared = xslices.AppendNew(shared, r.SharedColumns(other)...)
	}
	return func(column string) bool { return everything || slices.Contains(shared, column) }
}

// expectsSite reports whether another site may start at any moment, of which the resident would learn only at its next
// renewal. That is likely while its own site is new, and if the service has had several. Others don't pay for hashes.
func (c *Catalog) expectsSite(r Resident) bool {
	isNew := time.Since(time.Unix(r.In.Rank, 0)) < WindowLife
	hadSeveral := slices.ContainsFunc(c.Comparison.Tallies, func(t *Tally) bool {
		a, b := t.Copies[0], t.Copies[1]
		return a.Service == r.Service && b.Service == r.Service && a.Database.Site != b.Database.Site
	})
	return r.In.Site != "" && (isNew || hadSeveral)
}

// HasCounterpart reports whether a copy must agree with another one that serves.
func (c *Catalog) HasCounterpart(of Copy) bool {
	return slices.ContainsFunc(c.copyPairs(), func(p copyPair) bool { return of.mayBe(p.copies[0]) || of.mayBe(p.copies[1]) })
}

// groupsWanted keeps the catalog small on a log with many partitions.
const groupsWanted = 8

// Groups returns, for each partition, the first partition of the group whose digests are added up. Each database has
// all partitions of a group, or none.
func (c *Catalog) Groups(partitions int) (all []txn.Partition) {
	var keys []string
	for _, p := range partset.All(partitions) {
		key := fmt.Sprint(p % groupsWanted)
		for _, s := range c.Services {
			for _, d := range s.Databases {
				key += fmt.Sprint(d.Partitions.Has(p))
			}
		}

		keys = append(keys, key)
		all = append(all, txn.Partition(slices.Index(keys, key)))
	}
	return all
}
