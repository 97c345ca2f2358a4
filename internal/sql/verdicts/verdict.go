// Package verdicts stores what verifications have found in a view, a service or a sink, for the status. It stores
// the names of checks, tables and columns, and no values of rows.
//
// # Format
//
// A verification is one more process that leaves evidence in [heartbeat.Table]. So a verdict needs no further table
// or grant. Releases that know no verdicts read and delete only the rows of their own kinds.
//
//	id             random
//	kind           "verification"
//	name, version  of the view's high-water marks; version 0 for all versions of a captured sink
//	instance       ""
//	beat_at        when the row was stored
//	state          an [Entry], as JSON
//
// # Concurrent verifications
//
// A row that changes gets a new ID. A verification reads the rows before it reads any table. At its end, it deletes only
// those of them that it has checked again. So a difference that was recorded meanwhile stays, without a lock or a clock.
//
// # Rebuilds
//
// A new schema or version has no entries, and a drop calls [Forget]. Each entry also has the number of the view's
// first mark. So it does not count if the marks were removed in another way, and their successors have new numbers.
package verdicts

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

const (
	kind   = "verification"
	ofView = " FROM " + heartbeat.Table + " WHERE kind = '" + kind + "' AND name = ? AND version = ?"
)

// The names of the checks that compare a table, and a sink's materialized view, begin with these.
const (
	TablePrefix = "table "
	ViewPrefix  = "view "
)

// Entry is either a check that has found a difference, or the migrations that a verification has seen. Fields may
// be added, but not changed.
type Entry struct {
	Check      string           `json:"check,omitempty"`   // such as "table items"
	Omitted    []string         `json:"omitted,omitempty"` // the columns that the check has not compared
	Migrations *Migrations      `json:"migrations,omitempty"`
	Mark       viewstate.Number `json:"mark,omitempty"`
	// EarlierRelease is the last migration of a release that has started since, although the database had later ones.
	EarlierRelease int64 `json:"earlier_release,omitempty"`

	At time.Time `json:"-"`
	id string
}

// Verdict has the entries of a view, the oldest first.
type Verdict []Entry

// Differing returns the names of the checks that have found a difference, in alphabetical order.
func (v Verdict) Differing() (names []string) {
	for _, e := range v {
		if e.Check != "" {
			names = append(names, e.Check)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Read returns the verdict on a view. It is empty if the table is missing, or if the user may not read it.
func Read(ctx context.Context, c sqltable.Conn, d sqldialect.Dialect, v viewstate.View) (Verdict, error) {
	readable, err := sqlcatalog.On(c, d).Readable(ctx, heartbeat.Table)
	if err != nil || !readable {
		return nil, err
	}

	const query = "SELECT id, beat_at, state" + ofView + " ORDER BY beat_at"
	var all Verdict
	err = c.Query(ctx, d.Placeholders(query), []any{v.Name, v.Version}, func(rows sqltable.Scanner) error {
		for rows.Next() {
			var e Entry
			var atMS int64
			var state []byte
			if err := rows.Scan(&e.id, &atMS, &state); err != nil {
				return err
			}
			if err := json.Unmarshal(state, &e); err != nil {
				return err
			}
			e.At = time.UnixMilli(atMS).UTC()
			all = append(all, e)
		}
		return rows.Err()
	})
	if err != nil {
		return nil, fmt.Errorf("read the verdict in %s: %w", heartbeat.Table, err)
	}
	if len(all) == 0 {
		return nil, nil
	}

	mark, err := firstMark(ctx, c, d, v)
	return slices.DeleteFunc(all, func(e Entry) bool { return e.Mark != mark }), err
}

// Hidden reports whether there may be verdicts that the user can't read. MySQL does not show such a table at all.
func Hidden(ctx context.Context, c sqltable.Conn, d sqldialect.Dialect) (bool, error) {
	catalog := sqlcatalog.On(c, d)
	readable, err := catalog.Readable(ctx, heartbeat.Table)
	if err != nil || readable {
		return false, err
	}
	if d == sqldialect.MySQL {
		return true, nil
	}
	return catalog.Exists(ctx, heartbeat.Table)
}

// firstMark returns 0 if the view has no marks.
func firstMark(ctx context.Context, c sqltable.Conn, d sqldialect.Dialect, v viewstate.View) (viewstate.Number, error) {
	marks, err := viewstate.On(c, d).Positions(ctx, v)
	if len(marks) == 0 {
		return 0, err
	}
	return marks[0].Number, err
}

// Forget deletes the verdict on a view whose tables are gone. It ignores errors, because a drop must not need
// privileges on the table.
func Forget(ctx context.Context, c sqltable.Conn, d sqldialect.Dialect, v viewstate.View) {
	if readable, _ := sqlcatalog.On(c, d).Readable(ctx, heartbeat.Table); readable {
		_ = c.Exec(ctx, d.Placeholders("DELETE"+ofView), v.Name, v.Version)
	}
}
