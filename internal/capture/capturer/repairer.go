package capturer

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgcopy"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
)

// repairer adds the repairs of the manifest to the open commit, and then ends it. It runs between source
// transactions, while the copier waits. The package comment says why the commit is exact.
type repairer struct {
	*copier
	progress map[int64]repairProgress // by the table's ID
}

type repairProgress struct {
	done int          // the number of finished repairs
	last pgcopy.Chunk // of the next one
}

// step is like [copier.step].
func (r *repairer) step(ctx context.Context) (time.Time, error) {
	if r.passed < r.merge.until {
		return time.Time{}, nil
	}
	// A chunk must see all that the stream has sent, and the commit needs a look.
	if err := r.settle(ctx); err != nil || r.passed < r.merge.until {
		return time.Time{}, err
	}
	t := r.table(func(t *capture.Table) bool { return r.progress[t.ID].done < len(t.Repairs) })
	if t == nil {
		return time.Now(), r.commit(ctx)
	}
	progress, failure := r.read(ctx, t)
	if failure != nil {
		r.hangUp(ctx)
	}
	if valid, err := r.validate(ctx); !valid {
		return time.Now(), err
	}
	switch {
	case pgcopy.Locked(failure):
		r.report("the read of a partition waits for a lock on its table", t)
		return time.Now().Add(blockedPause), nil
	case failure != nil && pgsource.Transient(failure):
		return time.Time{}, failure
	case failure != nil:
		return time.Now(), r.renew(ctx, []*capture.Table{t}, fmt.Sprintf("a partition could not be read: %v", failure))
	}
	r.progress[t.ID] = progress
	err := r.write(ctx)
	r.merge.until = r.horizon
	return time.Now(), err
}

// read fills r.rows with the next changes for a table's repairs, and returns the progress after them.
func (r *repairer) read(ctx context.Context, t *capture.Table) (p repairProgress, err error) {
	r.rows = r.rows[:0]
	p = r.progress[t.ID]
	repair := t.Repairs[p.done]
	next := repairProgress{done: p.done + 1}
	if repair.OfKey() { // the decoder has read its rows, and the stream must still pass those reads
		return next, nil
	}
	if repair.Region != nil && p.last.Rows == 0 {
		change := capture.Change{Op: capture.Clear, Table: t.ID, Cells: repair.Region.Cells()}
		r.rows = change.Append(r.rows)
	}
	if err := r.connect(ctx); err != nil {
		return p, err
	}
	reads := pgcopy.NewTable(t)
	reads.Within = &repair
	p.last, err = r.chunk(ctx, reads, p.last, capture.Change{Op: capture.Put, Table: t.ID})
	r.board.copiedRows.Add(int64(p.last.Rows))
	if p.last.Last {
		return next, err
	}
	return p, err
}

// commit releases the commit. If the manifest after it is lost, the next session repeats the repairs.
func (r *repairer) commit(ctx context.Context) error {
	r.hangUp(ctx)
	r.rows = nil
	clear(r.progress)
	r.end(true)
	r.merge = merge{}
	if err := r.out.release(ctx); err != nil {
		return err
	}
	for i := range r.manifest.Tables {
		r.manifest.Tables[i].Repairs = nil
	}
	r.routes.use(r.manifest)
	return r.record(ctx)
}

// beginRepairs gives new repairs their position, and merges all commits from the waiting ones on.
func (r *recorder) beginRepairs(ctx context.Context, m *capture.Manifest) error {
	if !slices.ContainsFunc(m.Tables, func(t capture.Table) bool { return t.Repairs != nil }) {
		return nil
	}
	horizon, err := pgcopy.FlushedHorizon(ctx, r.catalog.conn.Conn)
	if err != nil {
		return err
	}
	if r.merge.until == 0 {
		r.merge = merge{since: r.passedTime, began: r.catalog.last.Time}
	}
	for _, t := range m.Tables {
		for i := range t.Repairs {
			if t.Repairs[i].From == 0 {
				t.Repairs[i].From = horizon
				m.Unsent = horizon
				r.board.logger.Info("a partition or a key has changed; only the rows concerned are read", "table", t.TableName.String())
			}
			r.merge.until = max(r.merge.until, t.Repairs[i].From)
		}
	}
	r.merge.repairing = true
	return r.out.reopen(ctx)
}

// copyIsFaster reports whether the reads of single rows for a new key have cost more than a copy of the table.
func (r *recorder) copyIsFaster(t *capture.Table) bool {
	const freeReads, rowsPerRead = 1000, 100
	now := r.catalog.state.Find(t.TableName)
	return t.Rekeyed.Table != 0 && now != nil && int64(r.merge.reads) > freeReads+now.Copy.Estimate/rowsPerRead
}

// keyPolls is for how many [Options.Poll] all commits wait for a migration to add the key that it has dropped.
const keyPolls = 5

// awaitKeys reads the catalog again while a captured table is refused, although the source still sends its changes.
func (r *recorder) awaitKeys(ctx context.Context) error {
	keyless := func(t *capture.Table) bool {
		now := r.catalog.state.Find(t.TableName)
		partial := func(r capture.Relation) bool { return r.Leaf && r.ReplicaIdentity != "f" }
		return now != nil && now.Key == nil && now.Identity.Membership == t.Identity.Membership &&
			!slices.ContainsFunc(now.Identity.Relations, partial)
	}
	for end := time.Now().Add(keyPolls * r.catalog.Poll); r.table(keyless) != nil && time.Now().Before(end); {
		if err := retry.Sleep(ctx, blockedPause); err != nil {
			return err
		}
		changed, err := r.catalog.look(ctx, nil)
		if changed {
			err = r.catalog.read(ctx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// invertKeys converts a manifest to its form in the log, and back. There a table under repair has another OID
// for its key. So release 0.4.0, which knows no repairs, copies that table.
func invertKeys(m capture.Manifest) *capture.Manifest {
	m.Tables = slices.Clone(m.Tables)
	for i := range m.Tables {
		if t := &m.Tables[i]; t.Repairs != nil {
			t.Identity.Key = ^t.Identity.Key
		}
	}
	return &m
}
