// Package registry keeps the versions of sinks in a database. An [Installer] creates a version, a [Publication]
// shows it to readers, and the [Registry] lists, pauses and drops versions. Package viewhost fills the
// materialized views around a publication.
package registry

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/tables"
)

// Registry is the table waltz_sinks. It has a row for each version of each sink: the
// fingerprint of its rules, its tables, and whether readers see it.
type Registry struct {
	DB      *sql.DB
	Dialect sqldialect.Dialect
	Log     *slog.Logger

	migrator *migrations.Migrator
}

// Open returns the registry of a database. It does not connect.
func Open(db *sql.DB, d sqldialect.Dialect, log *slog.Logger) (*Registry, error) {
	m, err := migrations.New(db, migrations.Dialect(d.ID()), migrations.Options{Logger: log})
	return &Registry{DB: db, Dialect: d, Log: log, migrator: m}, err
}

// Migrate creates or updates the tables of Waltz.
func (r *Registry) Migrate(ctx context.Context) error {
	_, err := r.migrator.Up(ctx)
	return err
}

// known returns an error if a later release has migrated the registry.
func (r *Registry) known(ctx context.Context) error {
	err := r.migrator.Check(ctx)
	if e, is := errors.AsType[*migrations.SchemaError](err); is && e.Database < e.Known || Refused(err) {
		return nil
	}
	return err
}

// Locked calls do while no other process changes a sink of this database.
func (r *Registry) Locked(ctx context.Context, do func(context.Context) error) error {
	return r.migrator.While(ctx, func(ctx context.Context) error {
		if err := r.known(ctx); err != nil {
			return err
		}
		return do(ctx)
	})
}

// Version is a version of a sink in a database.
type Version struct {
	Sink        string
	Version     int
	Fingerprint string
	Tables      []string
	Kept        viewstate.Kept
	Shown       bool      // readers see this version
	ShownAt     time.Time // when it was last shown; zero if never
	Paused      bool      // nobody applies it
	Created     time.Time
	Start       []int64  // high-water marks from which it began, by partition
	show        []string // the statements that show it
	Stamp       string   // of the plan of its materialized views; "" if it has none
	unfinished  bool     // readers see it, but the process that published it did not get to the end
	copied      bool     // it begins with a copy, so it lacks nothing before Start; only a layout knows that
	private     []string // the SQL views that default privileges must not open; also from a layout
}

// Views returns the SQL views that the version had last.
func (v *Version) Views() []plain.View { return viewsOf(v.show) }

// Declares reports whether the version had a view last. Of an earlier release's version, only the view's name may be known.
func (v *Version) Declares(view plain.View) bool {
	if declared := viewstate.StoredDeclarations(v.show); declared != nil {
		return slices.Contains(declared.Views, view)
	}
	return slices.Contains(sqlviews.Names(v.Views()), view.Name)
}

// Store returns where the version has its materialized views.
func (v *Version) Store(d sqldialect.Dialect) upkeep.Store {
	return tables.StoreOf(d, v.Sink, v.Version, v.Kept)
}

// Fits returns a [*MeaningError] unless the tables of the version come from the rules of a layout.
func (v *Version) Fits(l tables.Layout) error {
	if v.Fingerprint != l.Sink.Fingerprint() {
		return &MeaningError{v.Sink, v.Version, l.Sink.Corrected, l.Sink.FormerTexts()}
	}
	if conflict := v.Conflict(l.Sink); conflict != "" {
		return &MeaningError{Sink: v.Sink, Version: v.Version, Advice: []string{conflict}}
	}
	return nil
}

// Conflict says how the descriptors of some rules would read applied events in another way, or returns "".
func (v *Version) Conflict(s *rules.Sink) string {
	if conflict := s.Descriptors.Conflict(v.descriptors()); conflict != "" {
		return "the descriptors have changed: " + conflict
	}
	return ""
}

// MeaningError means that the rules of a sink have changed, but not its version.
type MeaningError struct {
	Sink    string
	Version int
	// Corrected says for what the same rules had other results in earlier releases.
	Corrected []string
	// Advice has further lines, such as how to keep the columns that earlier releases have stored as text.
	Advice []string
}

func (e *MeaningError) Error() string {
	text := fmt.Sprintf("SINK050 the rules of sink %s have changed, but its version is still %d, whose tables come from the old rules. To replace them: waltz sink rebuild --replace. To keep both, write version: %d in the file, run it beside the old version, and promote it when it is ready", e.Sink, Written(e.Version), Written(e.Version)+1)
	if len(e.Corrected) > 0 {
		text += "\nIf you have not changed the file, an earlier release built these tables, and their rows may be wrong: now " + strings.Join(e.Corrected, ", and ")
	}
	for _, advice := range e.Advice {
		text += "\n" + advice
	}
	return text
}

// Versions returns all versions of all sinks. If there never was a sink, it returns none.
func (r *Registry) Versions(ctx context.Context) ([]Version, error) {
	exists, err := r.Catalog().Exists(ctx, viewstate.SinksTable)
	if err != nil || !exists {
		return nil, err
	}
	swaps, err := r.swaps(ctx) // before the rows, because a swap is removed after they have it
	if err != nil {
		return nil, err
	}
	all, err := r.stored(ctx)
	for _, s := range swaps {
		s.correct(all)
	}
	return all, err
}

// stored returns the rows of the registry.
func (r *Registry) stored(ctx context.Context) ([]Version, error) {
	rows, err := r.DB.QueryContext(ctx, "SELECT name, version, fingerprint, tables, show_sql, start_marks, shown, shown_at, paused, created_at FROM waltz_sinks ORDER BY name, version")
	if err != nil {
		return nil, fmt.Errorf("read waltz_sinks: %w", err)
	}
	defer rows.Close()
	var all []Version
	for rows.Next() {
		var v Version
		var tables, show, start string
		var shown, shownAt, paused, created int64
		if err := rows.Scan(&v.Sink, &v.Version, &v.Fingerprint, &tables, &show, &start, &shown, &shownAt, &paused, &created); err != nil {
			return nil, fmt.Errorf("read waltz_sinks: %w", err)
		}
		if err := errors.Join(json.Unmarshal([]byte(show), &v.show), json.Unmarshal([]byte(start), &v.Start)); err != nil {
			return nil, fmt.Errorf("read waltz_sinks: sink %s version %d: %w", v.Sink, v.Version, err)
		}
		v.Tables, v.Kept = viewstate.SplitTables(tables)
		v.Shown, v.Paused, v.Created = shown != 0, viewstate.Paused.In(paused), time.UnixMilli(created).UTC()
		v.Fingerprint, v.Stamp = viewstate.SplitStamp(v.Fingerprint)
		if shownAt > 0 {
			v.ShownAt = time.UnixMilli(shownAt).UTC()
		}
		all = append(all, v)
	}
	return all, rows.Err()
}

// Catalog returns the catalog of the registry's database.
func (r *Registry) Catalog() sqlcatalog.Catalog {
	return sqlcatalog.On(sqltable.Standard(r.DB), r.Dialect)
}

func (r *Registry) state() viewstate.Store { return viewstate.On(sqltable.Standard(r.DB), r.Dialect) }

// Find returns a version of a sink.
func (r *Registry) Find(ctx context.Context, sink string, version int) (Version, error) {
	all, err := r.Versions(ctx)
	if err != nil {
		return Version{}, err
	}
	return Pick(all, sink, version, ": waltz sink rebuild makes it")
}

// ShownOf returns the version of a sink that readers see. Its number is 0 if there is none.
func ShownOf(all []Version, sink string) Version {
	return xslices.Find(all, func(v Version) bool { return v.Sink == sink && v.Shown })
}

// Pick returns a version of a sink. If it is missing, the error ends with remedy.
func Pick(all []Version, sink string, version int, remedy string) (Version, error) {
	var others []string
	for _, v := range all {
		switch {
		case v.Sink == sink && v.Version == version:
			return v, nil
		case v.Sink == sink:
			others = append(others, strconv.Itoa(v.Version))
		}
	}
	if len(others) > 0 {
		return Version{}, fmt.Errorf("the database has no version %d of sink %s, only %s%s", version, sink, strings.Join(others, ", "), remedy)
	}
	return Version{}, fmt.Errorf("the database has no sink %s%s", sink, remedy)
}

// Before returns the version that readers saw before the current one.
func (r *Registry) Before(ctx context.Context, sink string) (int, error) {
	all, err := r.Versions(ctx)
	if err != nil {
		return 0, err
	}
	var best Version
	for _, v := range all {
		if v.Sink == sink && !v.Shown && v.ShownAt.After(best.ShownAt) {
			best = v
		}
	}
	if best.Version == 0 {
		return 0, fmt.Errorf("readers have seen no other version of sink %s, or it was dropped", sink)
	}
	return best.Version, nil
}

// Pause stops all instances that apply a version, or lets them go on.
func (r *Registry) Pause(ctx context.Context, sink string, version int, paused bool) error {
	if _, err := r.Find(ctx, sink, version); err != nil {
		return err
	}
	return sqlviews.Execute(ctx, r.DB, []string{fmt.Sprintf("UPDATE waltz_sinks SET paused = %s WHERE name = '%s' AND version = %d", viewstate.Paused.Set(paused), sink, version)})
}

func asInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

// WithVersion calls do with a version, while no other process changes a sink.
func (r *Registry) WithVersion(ctx context.Context, sink string, version int, do func(ctx context.Context, all []Version, v Version) error) error {
	return r.Locked(ctx, func(ctx context.Context) error {
		all, err := r.Settled(ctx, sink)
		if err != nil {
			return err
		}
		v, err := Pick(all, sink, version, "")
		if err != nil {
			return err
		}
		return do(ctx, all, v)
	})
}

// Presence is the little of a [Version] that is cheap to read.
type Presence struct {
	Version       int
	Shown, Paused bool
}

// Presences returns the versions of a sink, in ascending order. The registry must exist.
func (r *Registry) Presences(ctx context.Context, sink string) (all []Presence, err error) {
	query := fmt.Sprintf("SELECT version, shown <> 0, (paused & %d) <> 0 FROM waltz_sinks WHERE name = '%s' ORDER BY version", viewstate.Paused, sink)
	var p Presence
	err = sqltable.Each(ctx, sqltable.Standard(r.DB), query, nil, []any{&p.Version, &p.Shown, &p.Paused}, func() { all = append(all, p) })
	if err != nil {
		return nil, fmt.Errorf("look at the tables: %w", err)
	}
	return all, nil
}

// Prepare creates the registry, and executes statements while no other process changes a sink.
func (r *Registry) Prepare(ctx context.Context, statements []string) error {
	if err := r.Migrate(ctx); err != nil {
		return err
	}
	statements = sqlcatalog.Closed(r.Dialect, statements...)
	return r.Locked(ctx, func(ctx context.Context) error { return sqlviews.Execute(ctx, r.DB, statements) })
}

// Transaction calls do in a transaction without time limits, and commits it if do succeeds.
func (r *Registry) Transaction(ctx context.Context, do func(*sql.Tx) error) error {
	f := &fill.Filler{Store: upkeep.Store{Dialect: r.Dialect}, DB: r.DB}
	return f.Transaction(ctx, do)
}
