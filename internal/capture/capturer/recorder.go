package capturer

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgcopy"
	"github.com/waltz-log/waltz/waltz"
)

// unseenMax limits the transactions that wait for a look.
const unseenMax = 1 << 16

// Errors after which the next session needs a new slot.
var (
	errPublication = errors.New("the publication was dropped")
	errMayOmit     = errors.New("a table was published, and PostgreSQL before 15.13, 16.9 and 17.5 may omit its changes")
)

// errRekey ends a session whose unreleased changes may have the old key. The next one receives them again.
var errRekey = errors.New("a table has another key")

// recorder keeps the promise of package capture: it lets commits into the log only after a look at the catalog,
// and after a manifest for what the look has found.
type recorder struct {
	catalog *catalog
	out     *writer
	routes  *routes
	board   *board

	// manifest is the log's newest one, with the progress since then. A look may replace it.
	manifest *capture.Manifest
	trouble  string // why a copy can't continue

	passed     capture.LSN     // the stream has sent all up to here
	passedTime time.Time       // when the source was there
	witness    capture.Witness // the last transaction among those
	unseen     []uint32        // the transactions among those that no look has seen
	merge      merge
}

// merge describes an open commit that has several source transactions. It is zero if there is none.
type merge struct {
	until     capture.LSN // the commit must not end before
	since     time.Time   // when its first transaction was committed, by the source's clock
	began     time.Time   // when the session got there, by the same clock
	problem   string      // why it does not end, or ""
	repairing bool        // only the [repairer] ends it
	reads     int         // of the rows that remain for deleted keys
}

// table returns the captured table with a property, or nil.
func (r *recorder) table(is func(*capture.Table) bool) *capture.Table {
	for i := range r.manifest.Tables {
		if t := &r.manifest.Tables[i]; t.ID != 0 && is(t) {
			return t
		}
	}
	return nil
}

// end ends the open commit at the stream's position.
func (r *recorder) end(merged bool) {
	r.out.end(capture.Commit{LSN: r.passed, Time: r.passedTime, Merged: merged, Witness: r.witness})
}

// unsettled reports whether anything waits for a look.
func (r *recorder) unsettled() bool { return len(r.unseen) > 0 || len(r.out.waiting) > 0 }

// relieve keeps memory within its limits.
func (r *recorder) relieve(ctx context.Context) error {
	overflows := r.out.overflows()
	if r.out.full() || len(r.unseen) > unseenMax || overflows && len(r.out.waiting) > 0 {
		if err := r.settle(ctx); err != nil {
			return err
		}
	}
	if overflows {
		return r.out.spill(ctx)
	}
	return nil
}

// settle looks at the catalog, and releases the commits that wait.
func (r *recorder) settle(ctx context.Context) error {
	changed, err := r.catalog.look(ctx, r.unseen)
	if err != nil {
		return err
	}
	r.unseen = r.unseen[:0]
	if changed {
		if err := r.catalog.read(ctx); err != nil {
			return err
		}
		if err := r.awaitKeys(ctx); err != nil {
			return err
		}
		if r.catalog.state.Publication != r.manifest.Publication {
			return errPublication
		}
		if r.catalog.state.MayOmit(&r.manifest.Catalog) {
			return errMayOmit
		}
		if err := r.replan(ctx, causes{}, false); err != nil {
			return err
		}
	}
	if err := r.out.release(ctx); err != nil {
		return err
	}
	look := &r.catalog.last
	if r.passed >= look.Flushed {
		r.passedTime = look.Time
	}
	recorded := cmp.Or(r.merge.since, r.passedTime)
	r.board.looked(look.Flushed, max(look.Time.Sub(recorded), 0))
	return nil
}

// renew gives some tables new IDs and copies.
func (r *recorder) renew(ctx context.Context, tables []*capture.Table, reason string) error {
	if len(tables) == 0 {
		return nil
	}
	broken := map[int64]string{}
	for _, t := range tables {
		broken[t.ID] = reason
	}
	return r.replan(ctx, causes{broken: broken}, true)
}

// replan makes the manifest fit the catalog and some causes. It appends it if it differs, or always.
func (r *recorder) replan(ctx context.Context, why causes, always bool) error {
	why.busy = r.out.busy()
	why.released = r.out.position
	was := r.manifest
	m := r.catalog.plan(was, why)
	if !always && reflect.DeepEqual(m, was) {
		return nil
	}
	newKey := func(t capture.Table) bool { return t.ID > was.Counter && t.Rekeyed.Table != 0 }
	if why.busy && slices.ContainsFunc(m.Tables, newKey) {
		return errRekey
	}
	if err := r.beginRepairs(ctx, m); err != nil {
		return err
	}
	if m.Counter > was.Counter {
		if err := r.beginCopies(ctx, m, was.Counter, why.all != ""); err != nil {
			return err
		}
	}
	r.manifest = m
	r.routes.use(m)
	return r.record(ctx)
}

// beginCopies notes where the copies above a number begin.
func (r *recorder) beginCopies(ctx context.Context, m *capture.Manifest, above int64, newSlot bool) error {
	from, err := pgcopy.FlushedHorizon(ctx, r.catalog.conn.Conn)
	if err != nil {
		return err
	}
	after, err := r.out.settled(ctx)
	if err != nil {
		return err
	}
	for i := range m.Tables {
		if t := &m.Tables[i]; t.Copy.Number > above {
			t.Copy.From = from
			t.Copy.After = after
			if firstCopy(t) && !newSlot {
				m.Unsent = from
			}
			r.board.copiesStarted.Add(1)
			r.board.logger.Info("a copy begins", "table", t.TableName.String(), "reason", t.Copy.Reason, "estimate", t.Copy.Estimate)
		}
	}
	return nil
}

// record appends the manifest.
func (r *recorder) record(ctx context.Context) error {
	if err := r.out.manifest(ctx, r.manifest); err != nil {
		return err
	}
	needed := []waltz.ID{cmp.Or(r.manifest.FirstPart, r.manifest.ID)}
	for i := range r.manifest.Tables {
		if t := &r.manifest.Tables[i]; unfinished(t) {
			needed = append(needed, max(t.Copy.After, 0))
		}
	}
	r.board.needed.Store(int64(slices.Min(needed)))
	r.show()
	return nil
}

func (r *recorder) show() { r.board.show(r.manifest, lines(r.trouble, r.merge.problem)) }
