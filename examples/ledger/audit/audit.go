// Package audit checks that a ledger's entries obey its rules, and that its tables have exactly what the
// log says. It uses none of the ledger's decisions and handlers, and needs no scratch database.
package audit

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// Report is the result of an audit. It covers the log as far as the view has applied it.
type Report struct {
	Check          string           `json:"check"` // ok or failed
	Transactions   int              `json:"transactions"`
	Accounts       int              `json:"accounts"`
	Pending        int              `json:"pending"` // transfers in transit
	InTransitMinor map[string]int64 `json:"in_transit_minor"`
	Behind         int64            `json:"behind"` // transactions that the view lacks so far
	DeadLetters    int              `json:"dead_letters"`
	Problems       int              `json:"problems"`
	Differences    []string         `json:"differences"` // describes the first problems

	viewDiffers bool
}

func (r *Report) require(right bool, format string, args ...any) {
	if right {
		return
	}
	r.Check = "failed"
	if r.Problems++; r.Problems <= 20 {
		r.Differences = append(r.Differences, fmt.Sprintf(format, args...))
	}
}

func (r *Report) requireOfView(right bool, format string, args ...any) {
	r.viewDiffers = r.viewDiffers || !right
	r.require(right, "the view differs: "+format, args...)
}

// Err returns an error if there is a problem.
func (r *Report) Err() error {
	if r.Problems == 0 {
		return nil
	}
	return fmt.Errorf("check failed: %s (problems in all: %d)", r.Differences[0], r.Problems)
}

// Run audits a log and a database. It changes nothing, and others may keep writing.
func Run(ctx context.Context, log *waltz.Client, db *sql.DB, d migrations.Dialect) (*Report, error) {
	v, err := readView(ctx, db, d)
	if err != nil {
		return nil, err
	}
	r := &Report{Check: "ok", Differences: []string{}, InTransitMinor: map[string]int64{}}
	if err := r.checkMarks(ctx, log, v.marks); err != nil || r.viewDiffers {
		return r, err
	}

	leftOut := map[ledger.Position]bool{}
	for _, l := range v.letters {
		leftOut[l.Position] = true
		r.requireOfView(l.code != "void_applied", "it has applied %s, which is void: rebuild it in a new database", l.Position)
		r.require(l.state == "discarded", "the view is incomplete: %s is a dead letter; see waltz dead list --view ledger", l.Position)
		if l.state != "discarded" {
			r.DeadLetters++
		}
	}

	b := &books{r, log, digests{}, map[ledger.Account]*account{}, map[ledger.Position]*crossing{}, map[ledger.Position]bool{}}
	for _, m := range v.marks {
		if err := b.read(ctx, m.Position, leftOut); err != nil {
			return nil, err
		}
	}
	b.close()
	for _, table := range slices.Sorted(maps.Keys(tables)) {
		r.requireOfView(v.rows[table] == b.rows[table], "the table %s has other rows than the log gives", table)
	}
	return r, nil
}

func (r *Report) checkMarks(ctx context.Context, log *waltz.Client, marks []mark) error {
	r.requireOfView(len(marks) == log.Partitions(), "it has %d partitions, and the log has %d", len(marks), log.Partitions())
	for _, m := range marks {
		if r.requireOfView(m.logID == log.LogID(), "it was built from the log %q", m.logID); r.viewDiffers {
			return nil
		}
		end, err := log.HighWaterMark(ctx, m.Partition)
		if err != nil {
			return err
		}
		r.requireOfView(m.ID <= end, "it is at %s, beyond the end of the log", m.Position)
		r.Behind += int64(end - m.ID)
	}
	return nil
}

// read adds the entries of a partition, up to the last one.
func (b *books) read(ctx context.Context, last ledger.Position, leftOut map[ledger.Position]bool) error {
	if last.ID == waltz.None {
		return nil
	}
	for tx, err := range b.log.Read(ctx, last.Partition, 0, last.ID) {
		if err != nil {
			return err
		}
		at := ledger.Position{Partition: tx.Partition, ID: tx.ID}
		if tx.Key != "" {
			b.rows.add("waltz_keys", tx.Partition, tx.ID, tx.Key)
		}
		if leftOut[at] || !slices.ContainsFunc(ledger.Headers, func(k waltz.Kind[ledger.Entry]) bool { return k.Header == tx.Header }) {
			continue
		}
		var e ledger.Entry
		if err := json.Unmarshal(tx.Data, &e); err != nil {
			return fmt.Errorf("read the entry %s: %w", at, err)
		}
		b.add(at, e)
	}
	return nil
}
