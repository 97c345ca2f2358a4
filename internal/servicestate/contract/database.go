package contract

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/base/xslices"
)

// Identity tells the databases of a service apart. The deploy metadata of each version has it. A dump copies it, so
// a copy becomes another database only with another site. The zero value is a database that is not known.
type Identity struct {
	ID   string `json:"id"`
	Site string `json:"site,omitempty"`
	// Rank is higher for a younger database. It is 0 for one that has served before it had an identity.
	Rank int64 `json:"rank,omitempty"`
}

func (i Identity) String() string {
	if i.Site == "" {
		return "the unnamed database " + i.ID
	}
	return fmt.Sprintf("the database %s in the site %q", i.ID, i.Site)
}

// Database has a copy of a service's tables. It is in use while it has instances.
type Database struct {
	Identity
	Partitions partset.Set         `json:"partitions,omitempty"`
	OneVersion bool                `json:"one_version,omitempty"` // Options.OwnDatabase
	Instances  map[string]Presence `json:"instances,omitempty"`   // by their names in [Build.Instances]
}

// Presence is an instance on a database.
type Presence struct {
	Waiting bool `json:"waiting,omitempty"` // it has caught up, and has not taken over yet
	// Asked has those who wait for a sign of life, each with the time on its own clock. See [Catalog.Ask].
	Asked map[string]time.Time `json:"asked,omitempty"`
	// Stray is zero unless the instance lacks the site that its database has. Releases before 0.8.0 drop it.
	Stray Stray `json:"stray,omitzero"`
}

// Stray describes an instance without a site, on a database that has one.
type Stray struct {
	Instance string `json:"instance"`       // its name in the heartbeats, with its host
	Copy     bool   `json:"copy,omitempty"` // its database is a copy, so it runs no reactions
}

// answerMax is how long an instance may take to answer. A killed instance is asked within one [RenewEvery], and is
// removed three of them later, so it counts for at most a minute.
const answerMax = 40 * time.Second

// ListedMax is how long a killed instance stays listed once an instance on another database runs, with some slack.
const ListedMax = answerMax + 3*RenewEvery

// NextRank returns the rank of a new database. The time orders it even if the catalog has lost the others.
func (s *Service) NextRank(now time.Time) int64 {
	rank := now.Unix()
	for _, d := range s.Databases {
		rank = max(rank, d.Rank+1)
	}
	return rank
}

// Attend lists an instance with its database, and so answers [Catalog.Ask]. The instance must have signed on.
func (c *Catalog) Attend(r Resident, instance string) {
	s := c.Service(r.Service)
	for _, d := range s.Databases { // its database may have had another name
		delete(d.Instances, instance)
	}

	d := xslices.Find(s.Databases, func(d *Database) bool { return d.Identity == r.In.Identity })
	if d == nil {
		d = &Database{Identity: r.In.Identity, Partitions: r.In.Partitions, OneVersion: r.In.OneVersion}
		s.Databases = append(s.Databases, d)
		slices.SortStableFunc(s.Databases, func(a, b *Database) int { return cmp.Compare(a.Rank, b.Rank) })
	}
	d.Instances = merged(d.Instances, map[string]Presence{instance: {Waiting: r.Waiting, Stray: r.Stray}})
}

// Ask asks the instances of the other databases for a sign of life, and removes those that have not answered in time.
// It compares only the asker's own times, so clocks may differ. A service with one database is never asked.
func (c *Catalog) Ask(r Resident, asker string, now time.Time) {
	for _, d := range c.Entry(r.Service).Peers(r.In) {
		for instance, p := range d.Instances {
			if since, asked := p.Asked[asker]; !asked {
				p.Asked = merged(p.Asked, map[string]time.Time{asker: now.UTC()})
				d.Instances[instance] = p
			} else if now.Sub(since) > answerMax {
				delete(d.Instances, instance)
			}
		}
	}
}

// Answered returns the residents that have answered a question which was open in an earlier catalog. A crashed instance
// stays listed for a while, but never answers. Call it before [Catalog.Ask], which asks again.
func (c *Catalog) Answered(service, asker string, earlier *Catalog) (all []Resident) {
	s := c.Entry(service)
	for _, d := range s.Databases {
		for instance, p := range d.Instances {
			was := cmp.Or(earlier.Entry(service).DatabaseOf(instance), &Database{}).Instances[instance]
			answered := !was.Asked[asker].IsZero() && p.Asked[asker].IsZero()
			if b := s.buildOf(instance); answered && b != nil {
				all = append(all, Resident{Build: b, In: d, Waiting: p.Waiting})
			}
		}
	}
	return all
}

// Withdraw forgets an asker's questions, because the others may have been unable to answer.
func (s *Service) Withdraw(asker string) {
	for _, d := range s.Databases {
		for _, p := range d.Instances {
			delete(p.Asked, asker)
		}
	}
}

// Peers returns the other databases that are in use, and have a partition in common with a database.
func (s *Service) Peers(d *Database) []*Database {
	return slices.DeleteFunc(slices.Clone(s.Databases), func(other *Database) bool {
		return other.Identity == d.Identity || len(other.Instances) == 0 || !overlap(d.Partitions, other.Partitions)
	})
}

func overlap(a, b partset.Set) bool { return a == nil || slices.ContainsFunc(a, b.Has) }

// Restore takes the databases from an earlier entry, if a failover has lost them since.
func (s *Service) Restore(earlier *Service) {
	if len(s.Databases) > 0 {
		return
	}
	for _, d := range earlier.Databases {
		restored := *d
		restored.Instances = map[string]Presence{}
		for instance, p := range d.Instances { // the answers to its questions may have been dropped, too
			restored.Instances[instance] = Presence{Waiting: p.Waiting}
		}
		s.Databases = append(s.Databases, &restored)
	}
}

// DatabaseOf returns nil for an instance of a release before 0.7.0.
func (s *Service) DatabaseOf(instance string) *Database {
	return xslices.Find(s.Databases, func(d *Database) bool {
		_, has := d.Instances[instance]
		return has
	})
}

func (s *Service) buildOf(instance string) *Build {
	return xslices.Find(s.Builds, func(b *Build) bool { return !b.Instances[instance].IsZero() })
}

// watched reports whether [Catalog.Ask] decides when an instance counts as killed.
func (s *Service) watched(instance string) bool {
	d := s.DatabaseOf(instance)
	return d != nil && len(s.Peers(d)) > 0
}

// pruneDatabases removes the instances that have left, and the databases that others have replaced.
func (s *Service) pruneDatabases() {
	var used, usedWithName bool
	for _, d := range s.Databases {
		maps.DeleteFunc(d.Instances, func(instance string, _ Presence) bool { return s.buildOf(instance) == nil })
		if len(d.Instances) > 0 {
			used = true
			usedWithName = usedWithName || d.Site != ""
		}
	}

	// A stopped database with a name must still keep unnamed ones out.
	s.Databases = slices.DeleteFunc(s.Databases, func(d *Database) bool {
		replaced := usedWithName
		if d.Site == "" {
			replaced = used
		}
		return replaced && len(d.Instances) == 0
	})
}
