package viewstate

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// SinksTable has a row for each version of each sink. Package sinks writes it. This file has what
// readers need of it, who have no sink file.
const SinksTable = "waltz_sinks"

// NoPlan is the stamp of a version that keeps no materialized view yet, or no longer.
const NoPlan = "none"

// JoinStamp returns the value of the column fingerprint: the fingerprint of a version's rules, and
// the stamp of its stored plan, if there is a stamp.
func JoinStamp(fingerprint, stamp string) string {
	if stamp == "" {
		return fingerprint
	}
	return fingerprint + "+" + stamp
}

// SplitStamp is the inverse of [JoinStamp].
func SplitStamp(stored string) (fingerprint, stamp string) {
	fingerprint, stamp, _ = strings.Cut(stored, "+")
	return fingerprint, stamp
}

// PauseBit is a bit of the column paused.
type PauseBit int64

// The reasons for a pause. A release without materialized views pauses at any bit.
const (
	Paused PauseBit = 1 // an operator has paused the version
	Fenced PauseBit = 2 // the version has a stamp, so such a release must not write its tables
)

// Set returns an SQL expression for the column paused with the bit set or cleared.
func (b PauseBit) Set(on bool) string {
	if on {
		return fmt.Sprintf("paused | %d", b)
	}
	return fmt.Sprintf("paused & %d", (Paused|Fenced)&^b)
}

// In reports whether a value of the column paused has the bit.
func (b PauseBit) In(paused int64) bool { return paused&int64(b) != 0 }

// SinkPrefix begins the names of the tables and indexes for the materialized views of a sink's version. It is
// also the name of the table with their plan.
func SinkPrefix(v View) string {
	return fmt.Sprintf("waltz_%x", sha256.Sum256(fmt.Appendln(nil, v.Name, v.Version)))[:16]
}

// PartitionColumn has the partition that has written a row, in those tables of a sink that need it.
const PartitionColumn = "waltz_partition"

// ShownVersion is the version of a sink that readers see.
type ShownVersion struct {
	Version     int    // 0 if there is none
	Fingerprint string // of its rules
	Stamp       string // of the plan of its materialized views; "" if it has none
	Created     int64  // Unix time in milliseconds
	ShownAt     int64  // it grows with each change of the SQL views
	Paused      bool
	Superseded  bool // the sink has a higher version
}

func (v *ShownVersion) decode(fingerprint string, paused int64) {
	v.Paused = Paused.In(paused)
	v.Fingerprint, v.Stamp = SplitStamp(fingerprint)
	if v.Stamp == NoPlan {
		v.Stamp = ""
	}
}

// ShownMarks returns the results of [Store.Shown] and [Store.StampedMarks] with one query. A version without
// marks counts as none.
func (s Store) ShownMarks(ctx context.Context, sink string) (v ShownVersion, _ []*StampedMark, _ error) {
	const rest = `, s.version, s.fingerprint, s.created_at, s.shown_at, s.paused,
		EXISTS (SELECT 1 FROM waltz_sinks later WHERE later.name = s.name AND later.version > s.version)
		FROM waltz_sinks s JOIN waltz_high_water_marks m ON m.name = s.name AND m.version = s.version WHERE s.name = ? AND s.shown = 1`
	view := View{Name: sink}
	var fingerprint string
	var paused int64
	marks, err := s.stampedMarks(ctx, &view, rest, []any{sink}, &view.Version, &fingerprint, &v.Created, &v.ShownAt, &paused, &v.Superseded)
	v.Version = view.Version
	v.decode(fingerprint, paused)
	return v, marks, err
}

// Shown returns the version of a sink that readers see.
func (s Store) Shown(ctx context.Context, sink string) (ShownVersion, error) {
	const query = `SELECT version, fingerprint, created_at, shown_at, paused, shown FROM waltz_sinks WHERE name = ? ORDER BY version`
	var found, row ShownVersion
	var fingerprint string
	var paused, shown int64
	err := s.each(ctx, SinksTable, query, []any{sink}, []any{&row.Version, &fingerprint, &row.Created, &row.ShownAt, &paused, &shown}, func() {
		if shown == 0 {
			found.Superseded = true
			return
		}
		found = row
		found.decode(fingerprint, paused)
	})
	return found, err
}

// ReplacementStep is what the number of a replacement adds to that of the version before it.
const ReplacementStep = 10_000

// SinkVersion is any version of a sink.
type SinkVersion struct {
	Version       int
	Shown, Paused bool
	Materialized  bool // it has such views
}

// Precedes reports whether another version is a later one. A replacement has the place of its file's number.
func (v SinkVersion) Precedes(other int) bool {
	return cmp.Or(v.Version%ReplacementStep-other%ReplacementStep, v.Version-other) < 0
}

// EachSinkVersion calls found for the versions of a sink.
func (s Store) EachSinkVersion(ctx context.Context, sink string, found func(SinkVersion)) error {
	const query = `SELECT version, fingerprint, paused, shown FROM waltz_sinks WHERE name = ? ORDER BY version`
	var row ShownVersion
	var fingerprint string
	var paused, shown int64
	return s.each(ctx, SinksTable, query, []any{sink}, []any{&row.Version, &fingerprint, &paused, &shown}, func() {
		row.decode(fingerprint, paused)
		found(SinkVersion{Version: row.Version, Shown: shown != 0, Paused: row.Paused, Materialized: row.Stamp != ""})
	})
}

// Publication is what a version of a sink shows to readers.
type Publication struct {
	Tables []string // without the version
	Show   []string // the statements that create its SQL views
	Start  []int64  // the high-water marks from which it began, by partition
	Kept   Kept
}

// Publication returns what a version of a sink shows to readers.
func (s Store) Publication(ctx context.Context, v View) (Publication, error) {
	const query = `SELECT tables, show_sql, start_marks FROM waltz_sinks WHERE name = ? AND version = ?`
	var tables, show, start string
	if err := s.each(ctx, SinksTable, query, []any{v.Name, v.Version}, []any{&tables, &show, &start}, nil); err != nil {
		return Publication{}, err
	}
	var p Publication
	p.Tables, p.Kept = SplitTables(tables)
	if err := errors.Join(json.Unmarshal([]byte(show), &p.Show), json.Unmarshal([]byte(start), &p.Start)); err != nil {
		return p, fmt.Errorf("read %s: sink %s version %d: %w", SinksTable, v.Name, v.Version, err)
	}
	return p, nil
}

// SinkPulse returns a string that changes with the marks of the version of a sink that readers see, and with
// that version. It takes one small query.
func (s Store) SinkPulse(ctx context.Context, sink string) (string, error) {
	return s.pulse(ctx, `SELECT m.number, m.high_water_mark, m.epoch + s.shown_at + s.paused, m.open_letters, m.state, s.fingerprint
		FROM waltz_sinks s JOIN waltz_high_water_marks m ON m.name = s.name AND m.version = s.version WHERE s.name = ? AND s.shown = 1`, sink)
}

// ProgressQuery returns the SELECT with which SQL readers see how far a version of a sink is. at is the
// shown_at of its publication. start has the marks from which it began, or is nil if it lacks nothing before them.
// captured says that the sink has a [CaptureTable].
//
// The version is a constant, so the view changes in the same step as those with the rows. A release that
// does not know the view may promote another version. It has no rows then, instead of wrong ones.
func ProgressQuery(d sqldialect.Dialect, v View, at int64, start []int64, captured bool) string {
	partition := d.Quote("partition")
	stopped := "m.state = 'stopped'"
	if captured {
		stopped += " OR EXISTS (SELECT 1 FROM " + CaptureTable(v.Name) + " c WHERE c.stopped = 1)"
	}
	whole := "m.open_letters = 0 AND m.skipped = 0 AND NOT (" + stopped + ")"
	for p, mark := range start {
		if mark >= 0 {
			whole += fmt.Sprintf(" AND m.%s <> %d", partition, p)
		}
	}
	return fmt.Sprintf(`SELECT m.version, m.%[1]s, m.high_water_mark, m.log_id, m.open_letters AS dead_letters, m.skipped, `+
		`(%[7]s) AS stopped, %[2]s AS complete `+
		`FROM waltz_high_water_marks m WHERE m.name = %[3]s AND m.version = %[4]d AND m.log_id <> %[5]s `+
		`AND NOT EXISTS (SELECT 1 FROM waltz_sinks s WHERE s.name = %[3]s AND s.version <> %[4]d AND s.shown = 1 AND s.shown_at > %[6]d)`,
		partition, "("+whole+")", d.QuoteText(v.Name), v.Version, d.QuoteText(Placeholder), at, stopped)
}
