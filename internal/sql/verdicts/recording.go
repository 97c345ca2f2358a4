package verdicts

import (
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// Recording collects the results of one verification. It is not safe for concurrent use.
type Recording struct {
	dialect sqldialect.Dialect
	view    viewstate.View
	mark    viewstate.Number

	known   Verdict // what was stored at the beginning, and was not checked again
	settled Verdict // the rest of that
	found   Verdict
}

// Begin starts a recording. Call it before the verification reads any table. It fails if the user can't record.
func Begin(ctx context.Context, db *sql.DB, d sqldialect.Dialect, v viewstate.View) (*Recording, error) {
	c := sqltable.Standard(db)
	if err := c.Exec(ctx, "DELETE FROM "+heartbeat.Table+" WHERE 1 = 0"); err != nil {
		return nil, fmt.Errorf("the verdict can't be recorded in %s: %w; if a table or privilege is missing: %s", heartbeat.Table, err, viewstate.OwnerRemedy)
	}

	mark, err := firstMark(ctx, c, d, v)
	if err != nil {
		return nil, err
	}
	known, err := Read(ctx, c, d, v)
	if err != nil {
		return nil, err
	}
	return &Recording{dialect: d, view: v, mark: mark, known: known}, nil
}

// Add notes the result of a check that has compared all rows, without the omitted columns. The result replaces
// an earlier one, unless the difference may have been in such a column.
func (r *Recording) Add(check string, differs bool, omitted ...string) {
	r.settle(func(e Entry) bool {
		comparedThen := func(column string) bool { return !slices.Contains(e.Omitted, column) }
		return e.Check == check && !slices.ContainsFunc(omitted, comparedThen)
	})
	if differs {
		r.found = append(r.found, Entry{Check: check, Omitted: omitted})
	}
}

// AddMigrations notes the state that a version table had before the verification.
func (r *Recording) AddMigrations(m Migrations) {
	r.settle(func(e Entry) bool { return e.Migrations != nil })
	r.found = append(r.found, Entry{Migrations: &m})
}

// Open returns the checks that had found a difference before, and have not run again.
func (r *Recording) Open() []string { return r.known.Differing() }

// Clear forgets the earlier differences of the checks whose subjects are gone, or were built again.
func (r *Recording) Clear(obsolete func(check string) bool) {
	r.settle(func(e Entry) bool { return e.Check != "" && obsolete(e.Check) })
}

func (r *Recording) settle(isSettled func(Entry) bool) {
	var rest Verdict
	for _, e := range r.known {
		if isSettled(e) {
			r.settled = append(r.settled, e)
		} else {
			rest = append(rest, e)
		}
	}
	r.known = rest
}

// Store stores all results, or none.
func (r *Recording) Store(ctx context.Context, db *sql.DB) error {
	remove := r.dialect.Placeholders("DELETE FROM " + heartbeat.Table + " WHERE id = ?")
	insert := r.dialect.Placeholders("INSERT INTO " + heartbeat.Table + " (id, kind, name, version, instance, beat_at, state) " +
		"VALUES (?, ?, ?, ?, '', " + r.dialect.Now() + ", ?)")

	err := sqltable.InTransaction(ctx, db, func(tx sqltable.Conn) error {
		for _, e := range r.settled {
			if err := tx.Exec(ctx, remove, e.id); err != nil {
				return err
			}
		}
		for _, e := range r.found {
			e.Mark = r.mark
			state, _ := json.Marshal(e) // strings and numbers can't fail
			if err := tx.Exec(ctx, insert, rand.Text(), kind, r.view.Name, r.view.Version, string(state)); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("record the verdict in %s: %w", heartbeat.Table, err)
	}
	return nil
}
