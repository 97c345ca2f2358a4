// Package servicedb finds and removes the versions of services, for the command line. It starts from
// the database that a service names, and also looks into the schemas, databases or files of the later
// versions. It needs no program of the service. It also moves fences, and retries dead letters.
package servicedb

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/viewfit"
	"github.com/waltz-log/waltz/waltz"
)

// Version is a version of a service.
type Version struct {
	viewstate.Inventory // its Version is that of the service
	Service             string
	Place               viewdb.Place // without an Address if only its fixed names are left
	Marks               []viewstate.Mark
	Names               []string // the fixed names that show it, or are being switched to it
	// Active means that the version has the fixed names. Without those, it is the same as Serving.
	Active bool
	// Serving marks the version that has the fixed names. Without those, it marks the highest version that has
	// served among those that the fence has admitted last, or else the lowest one. Of versions that follow
	// different logs, the higher one counts as admitted later. If that version was rolled back by stopping
	// its instances, the mark goes to the version that has continued, even before the fixed names do.
	Serving bool
}

// Copy returns the name under which the log's catalog knows the version's tables.
func (v *Version) Copy() contract.Copy {
	c := contract.Copy{Service: v.Service, Version: v.Version}
	_ = json.Unmarshal(v.Database, &c.Database) // releases before 0.7.0 store none
	return c
}

// Fit compares each partition of the version with a log, which may be nil.
func (v *Version) Fit(ctx context.Context, log *waltz.Client) (results []viewfit.Result, _ error) {
	if len(v.Marks) == 0 {
		return nil, nil
	}
	err := viewdb.With(v.Place.Address, func(db viewdb.DB) error {
		rows, err := viewfit.Rows(ctx, db.State(), viewstate.Service(v.Service))
		results = viewfit.Check(ctx, log, rows)
		return err
	})
	return results, err
}

// Survey is what a database has of services.
type Survey struct {
	Versions []Version // by service and version
	// Skipped are the places whose services could not be read. They may belong to somebody else.
	Skipped []Skipped
}

// Skipped is a place that could not be read.
type Skipped struct {
	Place viewdb.Place
	Err   error
}

func (s Skipped) String() string { return s.Place.Name + ": " + s.Err.Error() }

// errHidden means that the user lacks the privileges to see the services of a place.
var errHidden = errors.New("this user may not read")

// Of returns the versions of a service.
func (s *Survey) Of(service string) []Version {
	return slices.DeleteFunc(slices.Clone(s.Versions), func(v Version) bool { return v.Service != service })
}

// Find returns the versions of all services of a database. It changes nothing.
func Find(ctx context.Context, address string) (*Survey, error) {
	later, err := viewdb.Beside(ctx, address)
	if err != nil {
		return nil, err
	}
	s := &Survey{}
	var names []viewstate.Name
	err = viewdb.With(address, func(db viewdb.DB) error {
		first, err := db.Place(ctx, address)
		if err != nil {
			return err
		}
		err = s.add(ctx, db, first)
		if err == nil {
			names, err = namesIn(ctx, db)
		}
		if errors.Is(err, errHidden) {
			s.Skipped = append(s.Skipped, Skipped{first, err})
			return nil
		}
		return err
	})
	if errors.Is(err, viewdb.ErrMissing) && len(later) > 0 { // the file of version 1 was deleted
		err = nil
	}
	if err != nil {
		return nil, err
	}
	for _, p := range later {
		if err := viewdb.With(p.Address, func(db viewdb.DB) error { return s.add(ctx, db, p) }); err != nil {
			s.Skipped = append(s.Skipped, Skipped{p, err})
		}
	}
	s.addLost(names)
	slices.SortStableFunc(s.Versions, func(a, b Version) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Version, b.Version))
	})
	s.findActive(ctx, names)
	return s, nil
}

func namesIn(ctx context.Context, db viewdb.DB) ([]viewstate.Name, error) {
	if found, err := has(ctx, db, viewstate.NamesTable); err != nil || !found {
		return nil, err
	}
	return db.State().Names(ctx)
}

// has reports whether a place has a table. It returns errHidden if the user may not read that.
func has(ctx context.Context, db viewdb.DB, table string) (bool, error) {
	exists, err := db.Catalog().Exists(ctx, table)
	if err != nil || !exists {
		return false, err
	}
	readable, err := db.Catalog().Readable(ctx, table)
	if err == nil && !readable {
		err = fmt.Errorf("%w %s", errHidden, table)
	}
	return readable, err
}

// add adds the services of a place. In that of a later version, they must have this version: otherwise
// the place only happens to have such a name.
func (s *Survey) add(ctx context.Context, db viewdb.DB, p viewdb.Place) error {
	schema, err := db.Catalog().Schema(ctx)
	if err == nil && schema == "" && p.Version > 0 {
		err = fmt.Errorf("%w it", errHidden)
	}
	if err != nil {
		return err
	}
	if found, err := has(ctx, db, viewstate.MarksTable); err != nil || !found {
		return err
	}
	if _, err := has(ctx, db, viewstate.MetadataTable); err != nil {
		return err
	}
	marks, err := db.State().AllMarks(ctx)
	if err != nil {
		return err
	}
	services, err := db.State().Services(ctx)
	for _, name := range slices.Sorted(maps.Keys(services)) {
		v := Version{Inventory: services[name], Service: name, Place: p}
		if v.Version == 0 { // it is older than deploy metadata
			v.Version = 1
			v.Served = true
		}
		v.Marks = slices.DeleteFunc(slices.Clone(marks), func(m viewstate.Mark) bool { return m.View != viewstate.Service(name) })
		if p.Version == 0 || p.Version == v.Version {
			s.Versions = append(s.Versions, v)
		}
	}
	return err
}

// addLost adds the versions that have fixed names, and whose place somebody has removed. They keep lower
// versions from taking the names until they are dropped.
func (s *Survey) addLost(names []viewstate.Name) {
	for _, n := range names {
		for _, version := range []int{n.Shown, n.Pending} {
			found := slices.ContainsFunc(s.Versions, func(v Version) bool { return v.Service == n.Service && v.Version == version })
			if version == 0 || found || s.Hides(version) {
				continue
			}
			lost := Version{Service: n.Service, Place: viewdb.Place{Name: "a place that is gone"}}
			lost.Version = version
			s.Versions = append(s.Versions, lost)
		}
	}
}

// Hides reports whether a version may be in a place that could not be read.
func (s *Survey) Hides(version int) bool {
	return slices.ContainsFunc(s.Skipped, func(p Skipped) bool { return p.Place.Version == 0 || p.Place.Version == version })
}

// ReadableNames returns the Names that SQL readers can use.
func (v *Version) ReadableNames() []string {
	return slices.DeleteFunc(slices.Clone(v.Names), func(name string) bool { return name == viewstate.PlainMarker(v.Service) })
}

// findActive sets Names, Active and Serving.
func (s *Survey) findActive(ctx context.Context, names []viewstate.Name) {
	active := map[string]*Version{}
	for i := range s.Versions {
		v := &s.Versions[i]
		for _, n := range names {
			if n.Service == v.Service && (n.Shown == v.Version || n.Pending == v.Version) {
				v.Names = append(v.Names, n.Name)
			}
		}
		if best := active[v.Service]; best == nil || v.Names != nil || v.Served && best.Names == nil && v.admittedSince(best) {
			active[v.Service] = v
		}
	}
	for _, v := range active {
		serving := s.afterRollbacks(ctx, v)
		serving.Serving = true
		if v.Names == nil {
			v = serving
		}
		v.Active = true
	}
}

// afterRollbacks returns the lower version that serves instead of v, or else v.
func (s *Survey) afterRollbacks(ctx context.Context, v *Version) *Version {
	beats := func(of *Version) []heartbeat.Beat {
		instances, _ := InstancesOf(ctx, []Version{*of}) // heartbeats are optional, and the status reports the error
		return instances.Beats
	}

	for i, other := range slices.Backward(s.Versions) {
		mayServe := other.Service == v.Service && other.Version < v.Version && other.Admitted >= v.Admitted
		if mayServe && heartbeat.RolledBack(beats(v), beats(&other)) {
			v = &s.Versions[i]
		}
	}
	return v
}

// admittedSince reports whether the fence has admitted v no earlier than a lower version. The records of
// different logs can't be compared: after a restore, the higher version follows the new log.
func (v *Version) admittedSince(lower *Version) bool {
	if len(v.Marks) > 0 && len(lower.Marks) > 0 && v.Marks[0].LogID != lower.Marks[0].LogID {
		return true
	}
	return v.Admitted >= lower.Admitted
}
