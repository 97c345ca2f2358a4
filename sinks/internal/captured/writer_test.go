package captured

import (
	"context"
	"iter"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/waltz"
)

func TestOnlyTheRowsConcernedAreWritten(t *testing.T) {
	const rows = 600
	onTargets(t, rows, func(r *rig) {
		s := r.source
		s.partSize = 1 << 16
		s.finishCopies()
		r.start()
		r.settle()
		switch r.store.dialect { // MySQL runs a trigger even if it skips the row
		case sqldialect.SQLite:
			r.exec("CREATE TRIGGER frozen AFTER UPDATE ON m_credits__v1 BEGIN SELECT RAISE(ABORT, 'a row was written'); END")
		case sqldialect.PostgreSQL:
			r.exec("UPDATE m_credits__v1 SET amount = amount")
		}
		// A few rows and a backfill take different ways.
		for round, repeated := range []int{3, rows - 10} {
			changes := []capture.Change{s.change(capture.Patch, credits, 0)}
			for id := 1; id < repeated; id++ {
				changes = append(changes, s.change(capture.Put, credits, id))
			}
			region := capture.Region{
				{Columns: []int{1}, From: []string{[]string{"597", "595"}[round]}, To: []string{"599"}},
				{Columns: []int{1}, In: []string{"596", "598"}, Not: true},
			}
			for table := range s.rows {
				changes = append(changes, capture.Change{Op: capture.Clear, Table: s.manifest.Tables[table].ID, Cells: region.Cells()})
				delete(s.rows[table], 597-2*round)
			}
			s.lsn++
			s.commit(changes...)
			r.settle()
		}
		require.Equal(r, 1, r.status().Version)
		if r.store.dialect == sqldialect.PostgreSQL {
			var writers int
			r.must(r.db.QueryRowContext(r.ctx, "SELECT count(DISTINCT xmin::text) FROM m_credits__v1").Scan(&writers))
			require.Equal(r, 1, writers)
		}
	})
}

// pausingLog stops a read of several parts after the first one, until resume is closed.
type pausingLog struct {
	Log
	resume chan struct{}
}

func (l pausingLog) Read(ctx context.Context, p waltz.Partition, first, last waltz.ID) iter.Seq2[waltz.Committed, error] {
	return func(yield func(waltz.Committed, error) bool) {
		for c, err := range l.Log.Read(ctx, p, first, last) {
			if !yield(c, err) {
				return
			}
			if c.ID == first && c.Header == name.Header(capture.KindPart) {
				select {
				case <-l.resume:
				case <-ctx.Done():
				}
			}
		}
	}
}

func TestALargeTransactionShowsItsProgress(t *testing.T) {
	r := newRig(t, "sqlite", 3)
	s := r.source
	s.partSize = 1 << 16
	s.finishCopies()
	runner := r.runner()
	log := pausingLog{Log: s.log, resume: make(chan struct{})}
	runner.reader.Log = log
	sink := r.run(runner)
	r.settle()

	s.append(capture.KindPart, []byte("unfinished"))
	end := waltz.None
	require.Contains(t, runner.arriving(r.ctx, &end), "is being captured")
	require.Empty(t, runner.arriving(r.ctx, &end), "the capturer has stopped")

	s.partSize = 10
	s.book(7, 0, 1, 2)
	r.await("the status has the progress", func() bool { return sink.Status().Detail == "applying a large transaction: 0% done" })
	close(log.resume)
	r.settle()
	require.Empty(t, sink.Status().Detail)
}
