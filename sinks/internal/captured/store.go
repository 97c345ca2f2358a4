package captured

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/tables"
)

// Store is what a target has about a captured sink.
type Store struct {
	// Views is a digest of the views in the file of this process. The running sink reports its own.
	Views string

	registry *registry.Registry
	sink     string
	dialect  sqldialect.Dialect

	control, versions, positions string // names of tables, which need no quotes
}

// NewStore returns the store of a sink. It does not connect.
func NewStore(r *registry.Registry, sink string) *Store {
	prefix := viewstate.CaptureTable(sink)
	return &Store{
		registry: r, sink: sink, dialect: r.Dialect,
		control: prefix, versions: prefix + "_versions", positions: prefix + "_positions",
	}
}

func (s *Store) pool() sqltable.Conn { return sqltable.Standard(s.registry.DB) }

// exec executes a statement with question marks, and reports whether it has changed a row.
func (s *Store) exec(ctx context.Context, c sqltable.Conn, statement string, args ...any) (changed bool, err error) {
	n, err := c.Affected(ctx, s.dialect.Placeholders(statement), args...)
	return n > 0, err
}

// exists reports whether the tables are complete.
func (s *Store) exists(ctx context.Context) (bool, error) {
	return s.registry.Catalog().Exists(ctx, s.positions)
}

// create creates the tables, unless they exist. That of the positions comes last.
func (s *Store) create(ctx context.Context) error {
	if exists, err := s.exists(ctx); exists || err != nil {
		return err
	}
	if err := s.checkSchema(ctx); err != nil {
		return err
	}
	text := s.dialect.TypeOf(schema.Type{Kind: schema.Text}) + " NOT NULL"
	create := upkeep.Store{Dialect: s.dialect}.Create
	return s.registry.Prepare(ctx, []string{
		create(s.control, `id int PRIMARY KEY, rebuilds bigint NOT NULL, report `+text+`, reported_at bigint NOT NULL,
			stopped int NOT NULL DEFAULT 0, capturer_fails int NOT NULL DEFAULT 0`),
		fmt.Sprintf("INSERT INTO %s (id, rebuilds, report, reported_at) SELECT 1, 0, '{}', 0 FROM (SELECT count(*) AS n FROM %[1]s) AS found WHERE n = 0", s.control),
		create(s.versions, "version int PRIMARY KEY, definition "+text+", manifest "+text),
		create(s.positions, `version int PRIMARY KEY, id varchar(32) NOT NULL, rebuilds bigint NOT NULL,
			seeded int NOT NULL DEFAULT 0, ended int NOT NULL DEFAULT 0,
			record_id bigint NOT NULL, lsn bigint NOT NULL, committed_at bigint NOT NULL, pending `+text+`,
			holder varchar(32) NOT NULL DEFAULT '', hold_lsn bigint NOT NULL DEFAULT 0,
			hold_until bigint NOT NULL DEFAULT 0, hold_answer int NOT NULL DEFAULT 0`),
	})
}

// state is what a running sink reads regularly.
type state struct {
	rebuilds   int64
	report     report
	reportedAt int64      // in milliseconds, by the target's clock
	running    bool       // the report is recent
	busy       bool       // it runs, but its own transaction keeps it from reporting
	positions  []position // in ascending order of their versions
	installed  []registry.Presence
}

// newest returns the position of the highest version, or nil.
func (s *state) newest() *position {
	if len(s.positions) == 0 {
		return nil
	}
	return &s.positions[len(s.positions)-1]
}

// shown returns the position of the version that readers see, or nil.
func (s *state) shown() *position {
	return xslices.FindPointer(s.positions, func(p position) bool { return p.Shown })
}

// has reports whether the tables of a version exist.
func (s *state) has(version int) bool {
	return slices.ContainsFunc(s.installed, func(v registry.Presence) bool { return v.Version == version })
}

func (s *state) paused() bool {
	return slices.ContainsFunc(s.installed, func(v registry.Presence) bool { return v.Paused })
}

// read reads the state. The registry comes last, because a version is installed before it is seeded.
func (s *Store) read(ctx context.Context) (*state, error) {
	st := &state{}
	var text string
	var now int64
	query := fmt.Sprintf("SELECT rebuilds, report, reported_at, %s FROM %s", s.dialect.Now(), s.control)
	if err := sqltable.First(ctx, s.pool(), query, &st.rebuilds, &text, &st.reportedAt, &now); err != nil {
		return nil, err
	}
	st.running = now-st.reportedAt < viewstate.CaptureSilenceMax.Milliseconds()
	err := s.decode(text, &st.report)
	if err != nil {
		return nil, err
	}
	st.positions, err = s.readPositions(ctx, s.pool())
	if err != nil {
		return nil, err
	}
	st.installed, err = s.registry.Presences(ctx, s.sink)
	for _, v := range st.installed {
		for i := range st.positions {
			if p := &st.positions[i]; p.Version == v.Version {
				p.Installed = true
				p.Shown = v.Shown
			}
		}
	}
	return st, err
}

// readIfAny is like read, but returns an empty state if the sink has never run.
func (s *Store) readIfAny(ctx context.Context) (*state, error) {
	if exists, err := s.exists(ctx); !exists || err != nil {
		return &state{}, err
	}
	return s.read(ctx)
}

func (s *Store) readPositions(ctx context.Context, c sqltable.Conn) (all []position, err error) {
	query := fmt.Sprintf(`SELECT version, id, rebuilds, seeded, ended, record_id, lsn, committed_at, pending,
		holder, hold_lsn, hold_until - %s, hold_answer FROM %s ORDER BY version`, s.dialect.Now(), s.positions)
	err = c.Query(ctx, query, nil, func(rows sqltable.Scanner) error {
		for rows.Next() {
			var p position
			var seeded, ended, lsn, at, limit, left int64
			var pending string
			err := rows.Scan(&p.Version, &p.ID, &p.Rebuilds, &seeded, &ended, (*int64)(&p.Record), &lsn, &at, &pending,
				&p.Hold.Holder, &limit, &left, (*int)(&p.Hold.Answer))
			if err != nil {
				return err
			}
			if err := s.decode(pending, &p.Pending); err != nil {
				return err
			}
			p.Seeded = seeded != 0
			p.Standing = seeded >= stageStanding
			p.Behind = seeded == stageBehind
			p.Ended = ended != 0
			p.LSN = capture.LSN(lsn)
			p.Hold.Limit = capture.LSN(limit)
			p.Hold.Active = left > 0
			if at != 0 {
				p.Time = time.UnixMicro(at).UTC()
			}
			all = append(all, p)
		}
		return rows.Err()
	})
	return all, err
}

var errStored = errors.New("is damaged, or comes from a later release: upgrade waltz, or remove the sink with waltz sink drop --all")

func (s *Store) decode(text string, into any) error {
	if json.Unmarshal([]byte(text), into) != nil {
		return fmt.Errorf("the state of sink %s in %s %w", s.sink, s.control, errStored)
	}
	return nil
}

// encode returns the JSON of a value that consists of strings and whole numbers.
func encode(value any) string {
	text, _ := json.Marshal(value) // such a value can't fail
	return string(text)
}

// errChanged means that another process or a failover has changed the state since it was read.
var errChanged = sqlviews.ErrChanged

// unlessChanged returns errChanged instead of an error, if the versions are no longer those of a state. A check
// has many queries, so it may take the work of another instance for a mistake.
func (s *Store) unlessChanged(ctx context.Context, before *state, err error) error {
	now, failed := s.readIfAny(ctx)
	if failed == nil && (len(now.positions) != len(before.positions) || !slices.Equal(now.installed, before.installed)) {
		return errChanged
	}
	return err
}

// load reads the rest of a version.
func (s *Store) load(ctx context.Context, p *position) (*version, error) {
	var defined, manifest string
	query := fmt.Sprintf("SELECT definition, manifest FROM %s WHERE version = %d", s.versions, p.Version)
	if err := sqltable.First(ctx, s.pool(), query, &defined, &manifest); err != nil {
		return nil, err
	}
	if defined == "" {
		return nil, errChanged
	}
	v := &version{position: *p, catalog: &capture.Manifest{}}
	if err := errors.Join(s.decode(defined, &v.definition), s.decode(manifest, v.catalog)); err != nil {
		return nil, err
	}
	if v.Format != format && v.Format != formatKept || len(v.Mirrors)+len(v.Invalid) == 0 {
		return nil, fmt.Errorf("version %d of sink %s %w", p.Version, s.sink, errStored)
	}
	return v, nil
}

// add stores a new version, which was planned after others had ended. If another instance was faster, or
// a failover has lost one of those ends, the error is errChanged.
func (s *Store) add(ctx context.Context, v *version, ended []position) error {
	err := s.registry.Transaction(ctx, func(tx *sql.Tx) error {
		for _, p := range ended {
			same := fmt.Sprintf("ended = 1 AND record_id = %d AND (%s) = %t", p.Record, stageIs(true), p.Standing)
			if err := sqlviews.Require(ctx, sqltable.Standard(tx), s.hasPosition(&p, same)); err != nil {
				return err
			}
		}
		c := sqltable.Standard(tx)
		insert := "INSERT INTO " + s.versions + " (version, definition, manifest) VALUES (?, ?, ?)" + s.registry.UnlessDuplicate()
		added, err := s.exec(ctx, c, insert, v.Version, encode(v.definition), encode(v.catalog))
		if err != nil {
			return err
		}
		if !added {
			return errChanged
		}
		_, err = s.exec(ctx, c, "INSERT INTO "+s.positions+" (version, id, rebuilds, record_id, lsn, committed_at, pending) VALUES (?, ?, ?, ?, ?, ?, ?)",
			v.Version, v.ID, v.Rebuilds, int64(v.Record), int64(v.LSN), microseconds(v.Time), encode(v.Pending))
		return err
	})
	if tables.IsDuplicate(err) {
		return errChanged
	}
	return err
}

func microseconds(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMicro()
}

// endBelow ends all versions below a number. It waits for their running batches.
func (s *Store) endBelow(ctx context.Context, version int) error {
	_, err := s.exec(ctx, s.pool(), "UPDATE "+s.positions+" SET ended = 1 WHERE ended = 0 AND version < ?", version)
	return err
}

// seed copies the inherited mirrors, unless that was done before for the version. If its mark is beyond its start,
// it ends the version instead. Such a mark is that of one with the same number, which a failover has lost.
func (s *Store) seed(ctx context.Context, v *version, b *Bound, statements ...string) error {
	if v.Parent != 0 {
		parent, err := s.load(ctx, &position{Version: v.Parent})
		if err != nil {
			return err
		}
		statements = append(statements, seeding(v, parent, b)...)
	}
	p := &v.position
	stage := stageApplying
	if v.StepsFrom != 0 {
		stage = stageStanding
	}
	return s.registry.Transaction(ctx, func(tx *sql.Tx) error {
		c := sqltable.Standard(tx)
		first, err := s.exec(ctx, c, "UPDATE "+s.positions+" SET seeded = ? WHERE version = ? AND id = ? AND seeded = 0 AND ended = 0", stage, p.Version, p.ID)
		if err != nil || !first {
			return err
		}
		marks, err := viewstate.On(sqltable.Standard(tx), s.dialect).Marks(ctx, viewstate.View{Name: s.sink, Version: p.Version})
		if err != nil {
			return err
		}
		if slices.ContainsFunc(marks, func(m viewstate.Mark) bool { return m.HighWaterMark > p.Record }) {
			_, err := s.exec(ctx, c, "UPDATE "+s.positions+" SET seeded = 0, ended = 1 WHERE version = ?", p.Version)
			return err
		}
		return sqltable.ExecAll(ctx, c, statements...)
	})
}

// advance moves the position of a version over some records, within their batch. It reports false if the batch
// must not be applied.
func (s *Store) advance(ctx context.Context, c sqltable.Conn, p *position, standing bool, records []record) (bool, error) {
	last := &records[len(records)-1]
	var at any // of the last commit, or null
	for i := len(records) - 1; i >= 0 && at == nil; i-- {
		if records[i].manifest == nil {
			at = microseconds(records[i].commit.Time)
		}
	}
	statement := fmt.Sprintf(`UPDATE %s SET record_id = ?, lsn = ?, committed_at = coalesce(?, committed_at)
		WHERE version = ? AND id = ? AND %s AND ended = 0 AND record_id < ? AND (hold_lsn >= ? OR hold_until <= %s)`, s.positions, stageIs(standing), s.dialect.Now())
	return s.exec(ctx, c, statement, int64(last.id), int64(last.lsn()), at, p.Version, p.ID, int64(records[0].id), int64(last.lsn()))
}

// reached is true unless a failover has taken a version back behind a position.
func (s *Store) reached(p *position) sqlviews.Guard {
	return s.hasPosition(p, fmt.Sprintf("record_id >= %d", p.Record))
}

// hasPosition is true if the stored position of a version meets a condition.
func (s *Store) hasPosition(p *position, condition string) sqlviews.Guard {
	const exists = "EXISTS (SELECT 1 FROM %s WHERE version = %d AND id = %s AND %s)"
	return sqlviews.Guard(fmt.Sprintf(exists, s.positions, p.Version, s.dialect.QuoteText(p.ID), condition))
}

// pending reads the tables of a version whose copies have not ended.
func (s *Store) pending(ctx context.Context, c sqltable.Conn, version int) (ids []int64, err error) {
	var text string
	if err := sqltable.First(ctx, c, fmt.Sprintf("SELECT pending FROM %s WHERE version = %d", s.positions, version), &text); err != nil {
		return nil, err
	}
	err = s.decode(text, &ids)
	return ids, err
}

func (s *Store) setPending(ctx context.Context, c sqltable.Conn, version int, ids []int64) error {
	_, err := s.exec(ctx, c, "UPDATE "+s.positions+" SET pending = ? WHERE version = ?", encode(ids), version)
	return err
}

func (s *Store) setManifest(ctx context.Context, c sqltable.Conn, version int, m *capture.Manifest) error {
	_, err := s.exec(ctx, c, "UPDATE "+s.versions+" SET manifest = ? WHERE version = ?", encode(m), version)
	return err
}
