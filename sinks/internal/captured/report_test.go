package captured

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/ops/viewread"
)

func TestReadersLearnThatTheSinkHasStopped(t *testing.T) {
	onTargets(t, 4, func(r *rig) {
		reader, err := viewread.Open(viewread.Source{Name: "reports", DB: r.address, Captured: true}, viewread.Options{Timeout: 2 * time.Minute})
		r.must(err)
		defer func() { r.must(reader.Close()) }()
		want := func(state viewread.State) {
			r.Helper()
			page, err := reader.Read(r.ctx, viewread.Query{View: "balance"})
			r.must(err)
			require.Equal(r, state, page.State, page.Reason)
			require.Len(r, page.Rows, 1)
			require.NotContains(r, page.Reason, "amount", "the problem is for the operator")
			var stopped, complete bool
			r.must(r.db.QueryRowContext(r.ctx, "SELECT stopped, complete FROM waltz_progress_reports").Scan(&stopped, &complete))
			require.Equal(r, state == viewread.Complete, complete)
			require.Equal(r, !complete, stopped)
		}
		rename := func(column string) {
			r.source.do(func() {
				r.source.manifest.Tables[debits].Columns[1].Name = column
				r.source.beginCopy(debits, true)
				r.source.writeManifest()
			})
		}
		r.start()
		r.settle()
		want(viewread.Complete)

		rename("value")
		r.await("a problem", func() bool { return r.status().State == Stopped })
		want(viewread.Incomplete)
		_, err = reader.Wait(r.ctx, viewread.Position{ID: 1 << 40})
		require.ErrorIs(r, err, viewread.ErrStopped)

		rename("amount")
		r.settle()
		r.await("no problem", func() bool { return r.status().State == Following })
		want(viewread.Complete)
	})
}

func TestASinkWhoseCapturerIsSlowToStartSaysThatItWaits(t *testing.T) {
	r := newRig(t, "sqlite", 4)
	first := r.start()
	r.settle()
	first.stop()
	started, ended := make(chan struct{}), make(chan error, 1)

	go func() { ended <- r.runner().AwaitCapturer(r.ctx, started) }()

	r.await("a report", func() bool { return r.status().State != NotRunning })
	require.Equal(t, Waiting, r.status().State)
	require.Contains(t, r.status().Detail, "open transactions")
	reader, err := viewread.Open(viewread.Source{Name: "reports", DB: r.address, Captured: true}, viewread.Options{Timeout: 2 * time.Minute})
	r.must(err)
	defer func() { r.must(reader.Close()) }()
	page, err := reader.Read(r.ctx, viewread.Query{View: "balance"})
	r.must(err)
	require.Contains(t, page.Stale, "capturer")

	close(started)
	require.NoError(t, <-ended)
}
