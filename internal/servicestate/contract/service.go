package contract

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
)

// Service is the entry of one service.
type Service struct {
	Name string `json:"name"`
	// Builds are those that count: the builds with running instances, or else those that ran last.
	Builds []*Build `json:"builds,omitempty"`
	// Former has the last builds under earlier terms of the fence, for the check of a rollback.
	Former  []*Build `json:"former,omitempty"`
	Retired bool     `json:"retired,omitempty"`
	// Databases are those in use, or else those that were used last, the oldest first.
	Databases []*Database `json:"databases,omitempty"`

	Writes    []Use    `json:"writes,omitempty"`
	Waits     []Use    `json:"waits,omitempty"`     // of transactions that were refused
	Tolerated []string `json:"tolerated,omitempty"` // the keys of the conflicts that it has had since it joined
	Suspended []string `json:"suspended,omitempty"` // the keys of the conflicts that a retirement has ended

	// FirstSkips has the kinds that its first build has known, each with the fields that it has ignored.
	FirstSkips map[txn.Header][]string `json:"first_skips,omitempty"`
}

// Use is a part of a transaction: its kind, a field, a changed table, or a changed column of that table.
// With both Field and Column, it says that the column's new value depends on the field.
type Use struct {
	Kind   txn.Header `json:"kind"`
	Field  string     `json:"field,omitempty"`
	Table  string     `json:"table,omitempty"`
	Column string     `json:"column,omitempty"`
}

const (
	// RenewEvery is how often an instance calls [Catalog.SignOn].
	RenewEvery = 15 * time.Second
	// silenceMax is the time after which an instance counts as killed, during a deploy.
	silenceMax = 3 * RenewEvery

	instancesMax = 256 // of a build; killed instances stay listed until the next deploy
	formerMax    = 2
)

// SignOn lists an instance with its build, and adds the build's samples. It checks nothing.
func (c *Catalog) SignOn(b *Build, instance string, now time.Time) {
	s := c.Service(b.Service)
	if s == nil {
		s = &Service{Name: b.Service, Tolerated: c.tolerable(b), FirstSkips: b.skips()}
		c.Services = append(c.Services, s)
	}

	listed := c.Listed(b)
	if listed == nil {
		listed = s.add(*b, now)
	}
	if !listed.Detailed { // an earlier release has rewritten the catalog
		listed.Detailed = b.Detailed
		listed.ListsCommits = b.ListsCommits
		listed.Kinds = b.Kinds
	}
	listed.Served = listed.Served || b.Served
	if listed.Keys == nil || listed.Keys.RealmID == "" { // an earlier release may have dropped them
		listed.Keys = cmp.Or(b.Keys, listed.Keys)
	}
	listed.Reactions = b.Reactions
	if s.Retired && b.Served {
		s.Retired = false
		s.Suspended = nil
	}
	if listed.Partitions == nil || b.Partitions == nil {
		listed.Partitions = nil
	} else {
		listed.Partitions = slices.Compact(slices.Sorted(slices.Values(slices.Concat(listed.Partitions, b.Partitions))))
	}
	listed.Samples = merged(listed.Samples, b.Samples)

	last, has := listed.Instances[instance]
	if !has && len(listed.Instances) < instancesMax || s.deploying() && now.Sub(last) > RenewEvery/2 {
		listed.Instances = merged(listed.Instances, map[string]time.Time{instance: now.UTC()})
	}
	s.prune(now) // a claim may follow, which a stopped predecessor must not hold up
}

func (b *Build) skips() map[txn.Header][]string {
	all := map[txn.Header][]string{}
	for _, h := range b.Ignored {
		all[h] = nil
	}
	for _, k := range b.Kinds {
		all[k.Header] = k.Ignoring
	}
	return all
}

// add adds a build. The instances of the first build get some time to notice the deploy.
func (s *Service) add(b Build, now time.Time) *Build {
	if !s.deploying() {
		for instance := range s.Builds[0].Instances {
			s.Builds[0].Instances[instance] = now.UTC()
		}
	}
	s.Builds = append(s.Builds, &b)
	return &b
}

// SignOff removes an instance that has stopped, or that the fence no longer admits.
func (c *Catalog) SignOff(b *Build, instance string) {
	if listed := c.Listed(b); listed != nil {
		delete(listed.Instances, instance)
	}
}

// Retire makes the other services disregard a listed service. If it returns, it must bring no new conflict.
func (c *Catalog) Retire(name string) {
	s := c.Service(name)
	for _, conflict := range c.conflictsOf(s.Builds...) {
		for _, party := range []*Service{c.Service(conflict.Writer), c.Service(conflict.Reader)} {
			party.Suspended = xslices.AppendNew(party.Suspended, conflict.key())
		}
	}

	s.Former = append(s.Former, s.Builds...)
	s.Builds = nil
	s.Databases = nil
	s.Waits = nil
	s.Retired = true
}

// MakeRoom drops the samples of retired services, if the stored catalog has more than some bytes. Samples take most of
// the room. Only the check of a rollback loses by that, because a build that starts brings its own samples.
func (c *Catalog) MakeRoom(bytes int) {
	if len(compress(c.marshal())) <= bytes {
		return
	}

	for _, s := range c.Services {
		for _, b := range s.Former {
			if s.Retired {
				b.Samples = nil
			}
		}
	}
}

// latest returns the builds that a new build succeeds.
func (s *Service) latest() []*Build {
	if s.Retired {
		return s.Former
	}
	return s.Builds
}

func (s *Service) deploying() bool { return len(s.Builds) != 1 || !s.Builds[0].Served }

// prune removes the builds that no longer count.
func (s *Service) prune(now time.Time) {
	if !s.deploying() {
		return
	}
	for _, b := range s.Builds {
		maps.DeleteFunc(b.Instances, func(instance string, last time.Time) bool { return now.Sub(last) > silenceMax && !s.watched(instance) })
	}

	serves := slices.ContainsFunc(s.Builds, func(b *Build) bool { return b.Served && len(b.Instances) > 0 })
	var kept []*Build
	for _, b := range s.Builds {
		if len(b.Instances) > 0 || b.Served && !serves {
			kept = append(kept, b)
		} else if b.Served {
			s.Former = append(slices.DeleteFunc(s.Former, b.sameTerms), b)
		}
	}
	s.Builds = kept

	s.Former = slices.DeleteFunc(s.Former, func(b *Build) bool { return slices.ContainsFunc(kept, b.sameTerms) })
	s.Former = s.Former[max(0, len(s.Former)-formerMax):]
}

func (b *Build) sameTerms(other *Build) bool { return b.Terms.Same(&other.Terms) }

// merged returns a new map. The entries of the second map win.
func merged[V any](first, second map[string]V) map[string]V {
	all := map[string]V{}
	maps.Copy(all, first)
	maps.Copy(all, second)
	return all
}
