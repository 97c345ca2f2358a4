package sinks

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/viewhost"
	"github.com/waltz-log/waltz/waltz"
)

// Version is a version of a sink's tables in a database.
type Version struct {
	Sink       string      `json:"sink"`
	Version    int         `json:"version"`
	Shown      bool        `json:"shown"`  // readers see this version
	Paused     bool        `json:"paused"` // nobody applies it
	Same       bool        `json:"same"`   // its tables come from the rules of the file
	Created    time.Time   `json:"created"`
	Partitions []Partition `json:"partitions"` // those of its set
	LogID      string      `json:"log_id"`     // of the log that it was made from; "" if it has not begun

	Materialized []MaterializedView `json:"materialized,omitempty"` // those that the database has, and broken plain views; sorted by name
	Clock        time.Time          `json:"clock,omitzero"`         // the present time for them, if one reads it

	// Unverified means that an earlier release has applied protobuf events without checking them. [Sink.Verify] ends that.
	Unverified bool `json:"unverified,omitempty"`

	IndexBuilds map[string]string `json:"index_builds,omitempty"` // how far PostgreSQL is with new indexes, by table

	Warnings []string `json:"warnings,omitempty"` // about what readers have built on its views, and old names in the file
}

// Precedes reports whether another version is a later one. A replacement has the place of its file's number, so
// version 10001 precedes version 2: see [BuildOptions].
func (v *Version) Precedes(other *Version) bool {
	return viewstate.SinkVersion{Version: v.Version}.Precedes(other.Version)
}

// Check returns an [applier.ErrOtherLog] if the version was made from neither the log nor one of its ancestors.
// It returns an [applier.ErrDiverged] if the version has more of an ancestor than was restored.
func (v *Version) Check(ctx context.Context, log *waltz.Client) error {
	if v.LogID == "" || v.LogID == log.LogID() {
		return nil
	}
	ancestors, err := log.Ancestors(ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(ancestors, func(a waltz.Ancestor) bool {
		return a.LogID == v.LogID && !slices.ContainsFunc(v.Partitions, func(p Partition) bool { return int(p.Partition) >= len(a.Cuts) })
	})
	if i < 0 {
		return fmt.Errorf("%w: version %d of sink %s was made from log %q, this is log %q: if the log has moved, use its new address", applier.ErrOtherLog, v.Version, v.Sink, v.LogID, log.LogID())
	}
	for _, at := range v.Partitions {
		if at.HighWaterMark > ancestors[i].Cuts[at.Partition] {
			return fmt.Errorf("%w: version %d of sink %s is ahead of the restored log in partition %d: build a higher version", applier.ErrDiverged, v.Version, v.Sink, at.Partition)
		}
	}
	return nil
}

// set returns the partitions that the version has. It is nil if the version has not run yet.
func (v *Version) set() (set partset.Set) {
	for _, p := range v.Partitions {
		set = append(set, p.Partition)
	}
	return set
}

// partition returns how far the version is in a partition, or nil if it lacks that one.
func (v *Version) partition(p waltz.Partition) *Partition {
	return xslices.FindPointer(v.Partitions, func(own Partition) bool { return own.Partition == p })
}

// transactions returns how many transactions the version has, in all partitions.
func (v *Version) transactions() (n int64) {
	for _, p := range v.Partitions {
		n += int64(p.HighWaterMark) + 1
	}
	return n
}

// behind returns an error if the version lacks transactions that another one has.
func (v *Version) behind(other *Version) error {
	for _, p := range other.Partitions {
		mark := waltz.None
		if own := v.partition(p.Partition); own != nil {
			mark = own.HighWaterMark
		} else if len(v.Partitions) > 0 { // it has another set, and waiting would not help
			continue
		}
		if mark < p.HighWaterMark {
			return fmt.Errorf("%w: in partition %d, version %d has %d transactions, and version %d has %d",
				ErrBehind, p.Partition, other.Version, p.HighWaterMark+1, v.Version, mark+1)
		}
	}
	return nil
}

// Partition says how far a version is in one partition of the log.
type Partition struct {
	Partition     waltz.Partition `json:"partition"`
	HighWaterMark waltz.ID        `json:"high_water_mark"` // -1: nothing was applied
	Dead          int             `json:"dead"`            // number of transactions that could not be applied
	Skipped       int64           `json:"skipped"`
	Stopped       bool            `json:"stopped"`    // an error has stopped the partition, and nothing was applied since
	ErrorCode     string          `json:"error_code"` // of that error, such as SINK_DATA or the database's own; it may be ""
}

// Versions returns all versions of the sink in its database, in ascending order.
func (s *Sink) Versions(ctx context.Context) (all []Version, err error) {
	shown, err := s.source.shown(ctx)
	if err != nil { // then the versions are compared with the file as it is written
		shown = s.spec
	}
	err = s.spec.db.withRegistry(func(r *registry.Registry) error {
		all, err = versionsOf(ctx, r, s.Name(), shown.rules)
		for i := range all {
			if err := all[i].readViews(ctx, r); err != nil { // the user may lack a privilege, or a later release has stored them
				s.spec.db.logger(nil).Warn("the states of the materialized views can't be read", "sink", s.Name(), "version", all[i].Version, "error", err)
			}
			for _, text := range shown.renamed {
				if all[i].Shown {
					all[i].Warnings = append(all[i].Warnings, "file uses an old name: "+text)
				}
			}
		}
		return err
	})
	return all, err
}

// readViews reads the states of the version's materialized views.
func (v *Version) readViews(ctx context.Context, r *registry.Registry) error {
	stored, err := r.Find(ctx, v.Sink, v.Version)
	if err != nil {
		return err
	}
	if v.Shown {
		if v.Warnings, err = r.Adapted(ctx, stored.Views()); err != nil {
			return err
		}
	}
	if v.IndexBuilds, err = indexBuilds(ctx, r, stored); err != nil {
		return err
	}
	states, err := viewhost.States(ctx, r, stored, new(upkeep.Keeper))
	if err != nil {
		return err
	}
	broken, err := viewhost.Unstorable(ctx, sqltable.Standard(r.DB), stored.Views(), true)
	if err == nil {
		maps.Copy(broken, states.Broken)
		states.Broken = broken
		var invalid []MaterializedView
		if v.Shown {
			invalid = invalidIn(r.Dialect, stored.Views(), stored.ShownAt)
		}
		v.Materialized = viewsIn(&states, invalid)
		v.Clock = states.Clock
	}
	return err
}

// HasOtherViews reports whether readers see the file's tables with other SQL views than the file and this release
// give. An edit of derived takes effect at the sink's next start.
func (s *Sink) HasOtherViews(ctx context.Context) (other bool, err error) {
	err = s.read(ctx, func(r reader) error {
		all, err := r.registry.Versions(ctx)
		if v := registry.ShownOf(all, s.Name()); v.Version == r.rules.Version {
			l := r.layout(r.registry.Dialect, len(v.Start))
			other = v.Fits(l) == nil && !v.HasViews(l)
		}
		return err
	})
	return other, err
}

// VersionsIn is like [Sink.Versions], for a sink whose file is not at hand. db is the address of its
// database. Same is false for all versions.
func VersionsIn(ctx context.Context, db, sink string) (all []Version, err error) {
	err = database{address: db}.withRegistry(func(r *registry.Registry) error {
		all, err = versionsOf(ctx, r, sink, nil)
		for i := range all {
			if err := all[i].readViews(ctx, r); err != nil {
				return err
			}
		}
		return err
	})
	return all, err
}

// versionsOf returns the versions of a sink. If ofFile is nil, Same is false for all.
func versionsOf(ctx context.Context, r *registry.Registry, sink string, ofFile *rules.Sink) ([]Version, error) {
	stored, err := r.Versions(ctx)
	if stored = slices.DeleteFunc(stored, func(v registry.Version) bool { return v.Sink != sink }); err != nil || len(stored) == 0 {
		return nil, err
	}
	marks, err := r.Marks(ctx, sink)
	if err != nil {
		return nil, err
	}
	all := make([]Version, len(stored))
	for i, v := range stored {
		all[i] = Version{
			Sink: v.Sink, Version: v.Version, Shown: v.Shown, Paused: v.Paused, Created: v.Created,
			Same: ofFile != nil && registry.Written(v.Version) == registry.Written(ofFile.Version) && v.Fingerprint == ofFile.Fingerprint() && v.Conflict(ofFile) == "",
		}
		all[i].Unverified = all[i].Same && v.Unverified(ofFile)
		for _, m := range marks {
			if m.Version == v.Version {
				all[i].LogID = m.LogID
				all[i].Partitions = append(all[i].Partitions, Partition{m.Partition, m.HighWaterMark, m.Open, m.Skipped, m.Stopped, m.Code})
			}
		}
	}
	return all, nil
}

// Drop removes the tables of a version that readers don't see.
func (s *Sink) Drop(ctx context.Context, version int) error {
	if err := s.source.requireTables("so it drops old versions by itself: only waltz sink drop --all applies"); err != nil {
		return err
	}
	return s.spec.db.patiently(ctx, func(r *registry.Registry) error { return r.Drop(ctx, s.Name(), version) })
}

// DropAll removes everything that the database has of the sink: all versions, and what readers see.
// A captured sink must be stopped first. Its slot and publication stay in the source.
func (s *Sink) DropAll(ctx context.Context) error { return s.source.dropAll(ctx) }

// Pause makes all instances of this version stop applying, or lets them go on. They notice it
// within two seconds.
func (s *Sink) Pause(ctx context.Context, paused bool) error { return s.source.pause(ctx, paused) }

// indexBuilds returns [Version.IndexBuilds], or nil.
func indexBuilds(ctx context.Context, r *registry.Registry, v registry.Version) (map[string]string, error) {
	builds, err := r.Catalog().IndexBuilds(ctx)
	maps.DeleteFunc(builds, func(table, _ string) bool {
		return !slices.Contains(v.TableNames(), table) && !strings.HasPrefix(table, v.Store(r.Dialect).StepPrefix())
	})
	if len(builds) == 0 {
		return nil, err
	}
	return builds, err
}
