package servicedb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/migrations"
)

// Instances is what a database knows of the processes of some versions.
type Instances struct {
	Beats  []heartbeat.Beat // the latest first
	Writes []viewstate.Write
	Hidden bool // the user may not read the heartbeats of a version
}

// InstancesOf returns the instances of some versions.
func InstancesOf(ctx context.Context, versions []Version) (all Instances, _ error) {
	err := inPlaces(versions, func(db viewdb.DB, v *Version) error {
		if _, err := has(ctx, db, heartbeat.Table); errors.Is(err, errHidden) {
			all.Hidden = true
		}
		writes, err1 := db.State().LastWrites(ctx, viewstate.Service(v.Service))
		beats, err2 := heartbeat.Read(ctx, sqltable.Standard(db.Pool), db.Dialect, v.subject())
		all.Writes = append(all.Writes, writes...)
		all.Beats = append(all.Beats, beats...)
		return cmp.Or(err1, err2)
	})
	slices.SortStableFunc(all.Beats, func(a, b heartbeat.Beat) int { return cmp.Compare(a.Age, b.Age) })
	return all, err
}

// MigrateVersions updates Waltz's tables in the places of all versions of a database's services.
func MigrateVersions(ctx context.Context, address string) error {
	survey, err := Find(ctx, address)
	if err != nil {
		return err
	}
	return inPlaces(survey.Versions, func(db viewdb.DB, v *Version) error {
		m, err := migrations.New(db.Pool, migrations.Dialect(db.Dialect.ID()), migrations.Options{})
		if err == nil {
			_, err = m.Up(ctx)
		}
		if err != nil {
			return fmt.Errorf("version %d of service %s: %w", v.Version, v.Service, err)
		}
		return nil
	})
}

func inPlaces(versions []Version, do func(viewdb.DB, *Version) error) error {
	for _, v := range versions {
		if v.Place.Address == "" {
			continue
		}
		if err := viewdb.With(v.Place.Address, func(db viewdb.DB) error { return do(db, &v) }); err != nil {
			return err
		}
	}
	return nil
}

func (v *Version) subject() heartbeat.Subject {
	return heartbeat.Subject{Kind: heartbeat.Service, Name: v.Service, Version: v.Version}
}
