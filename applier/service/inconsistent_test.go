package service_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// sellSeat sells a seat with a request, and waits until the tables have it.
func (r *running) sellSeat(seat string) {
	r.t.Helper()
	request := service.Request{Method: "sell", Key: seat, Body: seat}
	_, _, err := service.Do(r.t.Context(), r.Service, request, func(*service.Decision) (sale, error) {
		return sale{seat, 1}, nil
	})
	require.NoError(r.t, err)
	require.NoError(r.t, r.CatchUp(r.t.Context()))
}

func (r *running) requireNoGapFound() {
	r.t.Helper()
	soon(r.t, "a difference", func() bool { return strings.Contains(r.logged(), "no gap was found") })
	r.sellSeat("B1")
}

func TestGapStopsAllInstancesUntilARebuild(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	one, other := s.start(onSale), s.withoutMemory().start(onSale)
	one.sellSeat("A1")
	s.sql("DELETE FROM waltz_keys")
	s.sql("DELETE FROM sales")
	require.ErrorIs(t, one.ends(), applier.ErrInconsistent)
	require.ErrorIs(t, other.ends(), applier.ErrInconsistent)
	s.refuses("a service or a sink needs only a higher version", onSale)
	require.ErrorContains(t, s.version(2).start(onSale).tryPut(sale{"A1", 2}), "exists already")
}

// A request can meet the error that stops its instance. Its caller must be told to send it again.
func TestRequestIsUnavailableWhenTheTablesMoveToAnotherLog(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).withoutMemory()
	r := s.start(onSale)
	r.sellSeat("A1")

	err := r.do(func(*service.Decision) (err error) { // the instance stays open until this returns
		s.sql("UPDATE waltz_high_water_marks SET log_id = 'moved'")
		soon(t, "a failed read", func() bool {
			_, err = sales.Get(t.Context(), r.Service, "A1")
			return err != nil
		})
		return err
	})

	require.ErrorIs(t, err, applier.ErrOtherLog)
	require.Equal(t, service.CodeUnavailable, r.CodeOf(err))
}

// Another instance has applied the lost transactions, so this one's client has never seen them.
func TestNoDeclineFromTablesThatAreAheadOfTheLog(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).withoutMemory()
	r := s.start(onSale)
	r.sellSeat("A1")
	require.NoError(t, r.CatchUp(t.Context()))
	s.sql("UPDATE waltz_high_water_marks SET high_water_mark = high_water_mark + 100")

	err := r.do(func(*service.Decision) error { return service.Decline(errNo) })

	require.Equal(t, service.CodeUnavailable, r.CodeOf(err), err)
}

func TestRequestIsUnavailableWhileTheLogOrTheTablesNeedRepair(t *testing.T) {
	t.Parallel()
	r := onSQLite(t, 1).start(onSale)

	for _, cause := range []error{applier.ErrDiverged, applier.ErrInconsistent, waltz.ErrDiverged, waltz.ErrOtherCluster, waltz.ErrCorrupt} {
		assert.Equal(t, service.CodeUnavailable, r.CodeOf(fmt.Errorf("read a row: %w", cause)), cause)
	}
}

func TestChangeByHandIsNoGap(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	r := s.start(onSale)
	r.sellSeat("A1")
	s.sql("DELETE FROM sales")
	r.requireNoGapFound()
}

func TestExpiredKeyIsNoGap(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).clocked().expiring()
	r := s.start(onSale)
	s.horizonAt(1)
	require.NoError(t, r.CatchUp(t.Context()))
	r.sellSeat("A1")
	s.awaitKeyRows(horizon.GenerationPrefix(s.Name, 1), 1)
	s.pass(2, 5)
	s.awaitKeyRows(horizon.GenerationPrefix(s.Name, 1), 0)
	s.sql("DELETE FROM sales")
	r.requireNoGapFound()
}

func TestCatchUpWaitsForLostCommits(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).withoutMemory()
	r := s.start(onSale)
	r.sellSeat("A1")
	s.sql("DELETE FROM sales")
	s.sql("UPDATE waltz_high_water_marks SET high_water_mark = -1")
	require.NoError(t, r.CatchUp(t.Context()))
	require.Equal(t, []string{"A1"}, s.sql("SELECT seat FROM sales"))
}

func TestDumpUnderARunningServiceStopsIt(t *testing.T) {
	t.Parallel()
	testrun.Also(testrun.OnMySQL)
	testrun.Also(testrun.OnPostgreSQL)
	// What each database's dump does to the table of the marks.
	loads := map[string]func(s site){
		"postgresql": func(s site) {
			s.sql("DO $$ BEGIN DROP TABLE waltz_high_water_marks; CREATE TABLE waltz_high_water_marks AS TABLE dumped; END $$")
		},
		"mariadb": func(s site) {
			const isNew = "SELECT 1 FROM information_schema.tables WHERE table_schema = database() AND create_time >= now() - INTERVAL 1 SECOND"
			soon(s.t, "a later creation time", func() bool { return len(s.sql(isNew)) == 0 })
			s.sql("CREATE TABLE loaded AS SELECT * FROM dumped")
			s.sql("RENAME TABLE waltz_high_water_marks TO dropped, loaded TO waltz_high_water_marks")
		},
	}
	for system, load := range loads {
		t.Run(system, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, system, 1)
			require.NoError(t, s.named("idle").start(onParcelSent).Close())
			r := s.start(onSale)
			r.sellSeat("A1")
			s.sql("CREATE TABLE dumped AS SELECT * FROM waltz_high_water_marks")
			r.sellSeat("A2")
			load(s)
			require.ErrorIs(t, r.ends(), applier.ErrInconsistent)
			require.Equal(t, []string{"dump", "dump"}, s.sql("SELECT last_error_code FROM waltz_high_water_marks"))
			s.refuses("load the dump again", onSale)
		})
	}
}

// A failover can lose the tables, too. Another instance may create them again, and must not be stopped.
func TestMissingMarksAreNoProofOfADump(t *testing.T) {
	t.Parallel()
	s := newSite(t, "postgresql", 1)
	r := s.start(onSale)
	r.sellSeat("A1")
	s.sql("DROP TABLE waltz_high_water_marks")
	err := r.ends()
	require.ErrorContains(t, err, "if a dump is being loaded: stop every process")
	require.NotErrorIs(t, err, applier.ErrInconsistent)
}

// pg_restore --clean drops the keys of all tables before it drops a table.
func TestMissingPrimaryKeyNamesTheRemedyForADump(t *testing.T) {
	t.Parallel()
	s := newSite(t, "postgresql", 1)
	r := s.start(alarmEvents...)
	r.put(s.alarmIn(2*week, "a", 1))
	require.Len(t, r.rows(1, "SELECT hotel FROM alarms"), 1)
	key := s.sql("SELECT conname FROM pg_constraint WHERE conrelid = 'alarms'::regclass AND contype = 'p'")[0]
	s.sql("ALTER TABLE alarms DROP CONSTRAINT " + key)
	s.emptied().after(alarmEvents, s.alarmIn(week, "a", 1))
	err := r.ends()
	require.ErrorContains(t, err, "42P10")
	require.ErrorContains(t, err, "if a dump is being loaded: stop every process")
}
