package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/lookup"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

var _ lookup.Lazy[*Snapshot] = (*database)(nil)

// opening is the beginning of a snapshot that was not sent yet.
type opening struct {
	query    string // reads the state
	args     []any
	accept   func(txcontext.State) error
	connect  func() (*session, error)
	joinable bool // it may share a batch with a query; connect sets it
}

// LazySnapshot implements lookup.Lazy.
func (d *database) LazySnapshot(ctx context.Context, r driver.Ref, start lookup.Start, read func(context.Context, *Snapshot) error) error {
	var c *reader
	defer func() {
		if c != nil {
			d.readers.give(ctx, c)
		}
	}()

	first := &opening{accept: start.Accept}
	first.connect = func() (_ *session, err error) {
		if err := start.Wait(); err != nil {
			return nil, err
		}
		if c, err = d.readers.take(ctx, d); err != nil {
			return nil, err
		}
		clear(c.used)

		// The driver describes a batch's queries before it runs them, and behind a pooler only the SQL transaction has the search path.
		first.joinable = c.lease.SetPath() == "" && d.guards.Load() == nil
		first.query, first.args = d.stateQuery(r, start.Key)
		return c.session, nil
	}
	return (&handle{start: first}).read(ctx, func(s *Snapshot) error { return read(ctx, s) })
}

// SnapshotsMax implements lookup.Lazy.
func (d *database) SnapshotsMax() int { return cap(d.readers.places) }

// sendAlone begins the snapshot in a round trip of its own.
func (st *opening) sendAlone(ctx context.Context, s *session) error {
	if err := s.readMark(ctx, st.query, st.args); err != nil {
		return err
	}
	return st.accept(s.state())
}

// batchFor returns the batch to which a snapshot's first query is added. It is empty if the snapshot had to begin alone.
func (st *opening) batchFor(ctx context.Context, s *session, query string) (*pgx.Batch, error) {
	if !st.joinable || s.isNew(query) {
		return new(pgx.Batch), st.sendAlone(ctx, s)
	}

	b, err := s.beginBatch(ctx, false)
	if err != nil {
		return nil, err
	}
	b.Queue(st.query, st.args...)
	return b, nil
}

// receive reads the answers to the statements that batchFor has queued.
func (st *opening) receive(results pgx.BatchResults, statements int) error {
	for range statements - 1 {
		_, _ = results.Exec() // the next result has the first error, too
	}

	at := txcontext.State{Done: waltz.None}
	var done pgtype.Int8
	var stamp int64
	if err := results.QueryRow().Scan((*int64)(&at.Mark), &at.Open, &at.Epoch, &done, &stamp); err != nil {
		return err
	}
	at.Stamp = waltz.Stamp(stamp)
	if done.Valid {
		at.Done = waltz.ID(done.Int64)
	}
	return st.accept(at)
}
