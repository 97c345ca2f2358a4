// Package survey reads what the databases of a service have before a release starts: the versions, their
// high-water marks and deploy metadata, and the records of the fence. It writes nothing, and needs no applier.
package survey

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// Options describe the release that is about to start.
type Options struct {
	Service    string
	Version    int
	Dialect    sqldialect.Dialect
	LogID      string
	Partitions int // of the log
}

// Version is one version of a service's tables. Instances may write the tables meanwhile.
type Version struct {
	Number int
	DB     *sql.DB          // nil if the file, schema or database does not exist
	Record *registry.Record // empty if the version has no deploy metadata
	Marks  []waltz.ID       // for each partition of the log
	Rows   []viewstate.Mark // of the partitions that the database has; see viewstate.Store.Positions

	dialect sqldialect.Dialect
}

// Opened reports whether a release has opened the version, so that the applier's tables exist.
func (v *Version) Opened() bool { return len(v.Rows) > 0 }

// Applied reports whether the tables have had a transaction.
func (v *Version) Applied() bool { return slices.Max(v.Marks) != waltz.None }

// Follows reports whether all high-water marks belong to a log.
func (v *Version) Follows(logID string) bool {
	return !slices.ContainsFunc(v.Rows, func(m viewstate.Mark) bool { return m.LogID != logID })
}

// State returns Waltz's own tables. DB must not be nil.
func (v *Version) State() viewstate.Store { return viewstate.On(sqltable.Standard(v.DB), v.dialect) }

// Catalog returns the catalog. DB must not be nil.
func (v *Version) Catalog() sqlcatalog.Catalog {
	return sqlcatalog.On(sqltable.Standard(v.DB), v.dialect)
}

// Survey has the versions of a service.
type Survey struct {
	Own *Version // of the release
	// Serving is a version that has served, and that the fence has admitted last: Own if possible, and otherwise
	// the highest that was not rolled back. It is nil if no such version follows the log.
	Serving *Version
	All     []*Version // that a release has opened, in ascending order
	Others  []*Version // all but Own whose file, schema or database exists
	Skipped []error    // why other versions could not be read
}

// Read reads the versions. pools has a pool for each version whose file, schema or database exists.
func Read(ctx context.Context, o Options, pools map[int]*sql.DB) (*Survey, error) {
	s := &Survey{Own: o.emptyVersion(o.Version)}
	for _, number := range slices.Sorted(maps.Keys(pools)) {
		v := o.emptyVersion(number)
		v.DB = pools[number]
		err := v.read(ctx, o.Service)
		own := number == o.Version
		if err != nil && own {
			return nil, err
		}
		if errors.Is(err, registry.ErrAside) { // it has no instance
			continue
		}
		if err != nil {
			s.Skipped = append(s.Skipped, fmt.Errorf("version %d: %w", number, err))
			continue
		}
		if own {
			s.Own = v
		} else {
			s.Others = append(s.Others, v)
		}
		// A schema may only happen to have the name of a version.
		if !v.Opened() || !own && max(v.Record.Version, 1) != number {
			continue
		}
		s.All = append(s.All, v)
		if v.hasServed() && (own || v.Follows(o.LogID)) && s.replacesServing(ctx, o.Service, v) {
			s.Serving = v
		}
	}
	return s, context.Cause(ctx)
}

// replacesServing reports whether a version counts as serving instead of the lower versions. A version that was
// started and abandoned must not be the measure for the restart of an earlier version.
func (s *Survey) replacesServing(ctx context.Context, service string, v *Version) bool {
	if s.Serving == s.Own {
		return v.Record.Admitted > s.Own.Record.Admitted
	}
	if s.Serving != nil && v != s.Own && v.Record.Admitted == s.Serving.Record.Admitted {
		return !heartbeat.RolledBack(v.beats(ctx, service), s.Serving.beats(ctx, service))
	}
	return s.Serving == nil || v.Record.Admitted >= s.Serving.Record.Admitted
}

func (v *Version) beats(ctx context.Context, service string) []heartbeat.Beat {
	subject := heartbeat.Subject{Kind: heartbeat.Service, Name: service, Version: v.Number}
	all, _ := heartbeat.Read(ctx, sqltable.Standard(v.DB), v.dialect, subject) // heartbeats are optional
	return all
}

func (v *Version) hasServed() bool {
	return !v.Record.Building && (v.Record.Format > 0 || v.Applied())
}

func (o *Options) emptyVersion(number int) *Version {
	record, _ := registry.Parse("") // an empty text is valid
	return &Version{Number: number, Record: record, Marks: slices.Repeat([]waltz.ID{waltz.None}, o.Partitions), dialect: o.Dialect}
}

func (v *Version) read(ctx context.Context, service string) error {
	exists, err := v.Catalog().Exists(ctx, viewstate.MarksTable)
	if err != nil || !exists {
		return err
	}
	if v.Rows, err = v.State().Positions(ctx, viewstate.Service(service)); err != nil {
		return err
	}
	for _, row := range v.Rows {
		if int(row.Partition) < len(v.Marks) {
			v.Marks[row.Partition] = row.HighWaterMark
		}
	}
	readable, err := v.Catalog().Readable(ctx, viewstate.MetadataTable)
	if err != nil || !readable {
		return err
	}
	text, err := v.State().Metadata(ctx, service)
	if err != nil {
		return err
	}
	v.Record, err = registry.Parse(text)
	return err
}

// Close closes the pools of all versions.
func Close(pools map[int]*sql.DB) {
	for _, db := range pools {
		_ = db.Close() // nothing was written
	}
}
