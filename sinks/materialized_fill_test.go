package sinks

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// fillStages has the moments between the parts of an online fill.
var fillStages = []string{"created", "chosen", "logging", "copied", "aligned", "computed", "round"}

// filling is a running sink to which another instance adds views.
type filling struct {
	*judgedSink
	changes *stockDrawer
}

// startFilling runs the first of mixedViews, whose steps the last one shares.
func startFilling(t *testing.T, db string) filling {
	s := filling{startJudged(t, db, stockWith(mixedViews[0]), 2), newStockDrawer(seeded(0, 0), 2)}
	s.change()
	return s
}

func (s filling) change() { s.apply(s.changes.batch(12)...) }

func (s filling) edited() *Sink {
	sink, err := Parse("stock.yaml", []byte(stockWith(mixedViews...)), Options{DB: s.db})
	require.NoError(s, err)
	return sink
}

// judgeAll compares the views of the edited file from now on.
func (s filling) judgeAll() {
	s.viewJudge = newViewJudge(s.T, s.db, stockWith(mixedViews...))
	s.compare()
	s.change()
	s.change()
	s.allLively()
	require.Empty(s, s.leftByFills())
}

var fillTable = regexp.MustCompile(`^waltz_[0-9a-f]{10}_fill[a-z0-9]{6}$`)

// leftByFills returns the tables with the leases of fills.
func (s filling) leftByFills() []string {
	return slices.DeleteFunc(stockLog{report: s.report}.steps(), func(name string) bool { return !fillTable.MatchString(name) })
}

// An instance with the old file applies batches at every stage of a fill, and keeps the new views afterwards.
func TestViewsAreFilledWhileBatchesRun(t *testing.T) {
	onReports(t, func(r report) {
		s := startFilling(r.T, r.db)
		edited := s.edited()
		var stages []string
		edited.spec.reached = func(stage string) {
			if len(stages) > len(fillStages)+1 {
				return
			}
			stages = append(stages, stage)
			s.change()
			require.Contains(s, s.ask("SELECT * FROM best"), "error", "nobody sees a view that is half filled")
			if stage != "copied" {
				return
			}
			s.change()
			versions, err := edited.Versions(s.Context())
			require.NoError(s, err)
			require.Contains(s, versions[0].Materialized, MaterializedView{Name: "sums", State: ViewReady})
			require.Contains(s, versions[0].Materialized, MaterializedView{Name: "best", State: ViewFilling})
		}
		require.NoError(s, edited.Materialize(s.Context()))
		require.Equal(s, fillStages, slices.Compact(stages))
		s.judgeAll()
	})
}

// fillerVariable has the stage at which a process waits to be killed, and then its database.
const fillerVariable = "WALTZ_TEST_FILLER"

func TestAFillIsKilled(t *testing.T) {
	testrun.Long(t)
	if stage, db, is := strings.Cut(os.Getenv(fillerVariable), " "); is {
		sink := filling{judgedSink: &judgedSink{viewJudge: &viewJudge{report: newReport(t, db)}}}.edited()
		sink.spec.reached = func(reached string) {
			if reached == stage {
				self, _ := os.FindProcess(os.Getpid())
				require.NoError(t, self.Kill())
				select {}
			}
		}
		require.NoError(t, sink.Materialize(t.Context()))
		return
	}
	onReports(t, func(r report) {
		s := startFilling(r.T, r.db)
		for _, stage := range fillStages {
			child := exec.CommandContext(s.Context(), os.Args[0], "-test.run=^TestAFillIsKilled$")
			child.Env = append(os.Environ(), fillerVariable+"="+stage+" "+s.db)
			said, _ := child.CombinedOutput()
			require.False(s, child.ProcessState.Exited(), "at the stage %s: %s", stage, said)
			s.change()
			leases := s.leftByFills()
			require.Len(s, leases, 1)
			// This spares the wait for the end of the lease. A running sink may just have dropped the table.
			_, _ = s.pool.ExecContext(s.Context(), "UPDATE "+leases[0]+" SET n = 0 WHERE id = 2")
		}
		poll.Eventually(s, func() bool { return len(s.leftByFills()) == 0 }, time.Minute, 20*time.Millisecond, "the running sink cleans up")
		s.change()
		require.NoError(s, s.edited().Materialize(s.Context()))
		s.judgeAll()
	})
}

// A fill that has lost its lease writes nothing more, and its caller gets the other one's result.
func TestAFillIsOvertaken(t *testing.T) {
	onAnyReport(t, func(r report) {
		s := startFilling(r.T, r.db)
		slow := s.edited()
		overtaken := false
		slow.spec.reached = func(stage string) {
			if stage != "aligned" || overtaken {
				return
			}
			overtaken = true
			s.exec("DELETE FROM " + s.leftByFills()[0] + " WHERE id = 2")
			require.NoError(s, s.edited().Materialize(s.Context()))
			s.change()
		}
		require.NoError(s, slow.Materialize(s.Context()))
		require.True(s, overtaken)
		s.judgeAll()
	})
}

// run calls [Sink.Run] until the end of the test. The result waits until it has applied the log.
func (s stockLog) run(sink *Sink) (wait func()) {
	ctx, stop := context.WithCancelCause(s.Context())
	opened := make(chan View, 1)
	var running sync.WaitGroup
	running.Go(func() {
		stop(sink.Run(ctx, applier.FromClient(s.client), applier.Options{}, func(v View) { opened <- v }))
	})
	s.Cleanup(func() {
		running.Wait()
		require.ErrorIs(s, context.Cause(ctx), context.Canceled)
	})
	var v View
	select {
	case v = <-opened:
	case <-ctx.Done():
		require.NoError(s, context.Cause(ctx))
	}
	return func() {
		end, err := s.client.HighWaterMark(ctx, waltz.Partition(0))
		require.NoError(s, err)
		require.NoError(s, v.WaitFor(ctx, 0, end))
	}
}

// soon waits until a query has some rows.
func (s stockLog) soon(want, query string) {
	s.Helper()
	poll.Eventually(s, func() bool { return s.ask(query) == want }, time.Minute, 10*time.Millisecond, "%s: want %s", query, want)
}

// A sink that starts with a new view over a large table applies the log during the fill.
func TestALongFillRunsInTheBackground(t *testing.T) {
	onAnyStock(t, func(s stockLog) {
		s.caughtUp(s.file("", byGroup))
		hundred := "(SELECT 0 AS n"
		for n := range 101 {
			hundred += fmt.Sprint(" UNION ALL SELECT ", n+1)
		}
		s.exec("INSERT INTO items__v1 (id, n, waltz_partition) SELECT 1000 + 200 * a.n + b.n, a.n, 0 FROM " + hundred + ") AS a, " + hundred + ") AS b")

		edited := s.file("", byGroup, highest)
		copied := make(chan struct{})
		goOn := make(chan struct{})
		edited.spec.reached = func(stage string) {
			if stage == "copied" {
				close(copied)
				select {
				case <-goOn:
				case <-s.Context().Done():
				}
			}
		}
		wait := s.run(edited)
		<-copied
		s.add(stockChange{"items": {{"id": 3, "g": 1, "n": 10}}})
		wait()
		require.Equal(s, "a 15, b 7", s.ask(byGroups))
		close(goOn)
		s.soon("0 101, 1 10, 2 7", "SELECT coalesce(g, 0), high FROM highest ORDER BY 1")
	})
}

// The database goes back to the moment before a view was added, as when a standby takes over.
func TestALostViewIsPublishedAgain(t *testing.T) {
	testrun.Long(t)
	onStock(t, func(s stockLog) {
		old := s.caughtUp(s.file("", byGroup))
		then := s.ask("SELECT shown_at FROM waltz_sinks")
		v, err := s.file("", byGroup, highest).Open(s.Context(), s.client, applier.Options{})
		require.NoError(s, err)
		require.Equal(s, "1 5, 2 7", s.ask("SELECT * FROM highest ORDER BY 1"))

		require.NoError(s, old.Materialize(s.Context()))
		s.exec("UPDATE waltz_sinks SET shown_at = " + then)
		require.Contains(s, s.ask("SELECT * FROM highest"), "error")
		s.runView(v)
		s.add(stockChange{"items": {{"id": 3, "g": 1, "n": 10}}})
		s.soon("1 10, 2 7", "SELECT * FROM highest ORDER BY 1")
	})
}
