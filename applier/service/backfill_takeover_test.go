package service_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/waltz"
)

// enrolUnfenced appends a player as a release that knows neither the fence nor indexes.
func (s site) enrolUnfenced(number int, nick, team string) {
	signature := model.NewSignature(s.Name, 1)
	data := fmt.Sprintf(`{"Players":[{"Key":{"Club":"club","Number":%d},"Row":{"Nick":%q,"Team":%q}}]}`, number, nick, team)
	row := waltz.LockName("players").Text(fmt.Sprint("club/", number))
	s.raw(0, "enrolled", data, row, signature.Service, model.Marker("players"), signature.Version, model.CountLock(1))
}

// An old instance was frozen during the takeover, and commits afterwards.
func TestAnUnfencedReleaseCommitsAfterTheTakeover(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.enrolUnfenced(1, "ann", "t0")
	next := fullRoster()
	now := s.start(next.kind())
	now.put(enrol(2, "bob", "t0"))
	now.requireTeams(next)

	s.enrolUnfenced(3, "Ann", "t1")
	now.put()
	require.Equal(t, []string{"ann", "bob"}, s.sql(`SELECT nick FROM players ORDER BY 1`))
	require.Equal(t, 1, now.Status()[0].Open)
	err := now.do(func(d *service.Decision) error {
		_, _, err := next.players.Find(d, playerKey{"club", 3})
		return err
	})
	require.Equal(t, service.CodeUnavailable, now.CodeOf(err), "the memory has the row of a dead letter")
}

func TestADuplicateAfterTheSearchStopsTheTakeover(t *testing.T) {
	t.Parallel()
	for _, version := range []int{1, 2} {
		synctest.Test(t, func(t *testing.T) {
			s := onSQLite(t, 1)
			old := s.start(newRoster().kind())
			old.put(enrol(1, "ann", "t0"))
			now := s.version(version).start(fullRoster().kind())
			s.eventually(func() bool { return len(s.logged(fence.Kind)) > 0 }) // the notice follows the search
			old.put(enrol(2, "Ann", "t0"))
			settle()
			now.awaitDuplicates()
			old.put(enrol(2, "bob", "t0"))
			s.eventually(func() bool { return now.Check(t.Context()) == nil })
		})
	}
}

func TestRowsAreNamedForWhichAnIndexFails(t *testing.T) {
	t.Parallel()
	for _, version := range []int{1, 2} {
		s := onSQLite(t, 1)
		s.after([]service.Event{newRoster().kind()}, enrol(1, "ann", "t0"), enrol(2, "bob", ""))
		next := newRoster().withTeams("team", func(p player) bool { return p.Team[0] == 't' })
		now := s.version(version).start(next.kind())
		now.put(enrol(2, "bob", "t0"))
		require.Regexp(t, `the function fails for it.* index=players.team key=club/2`, now.logged(), "version %d", version)
		now.requireTeams(next)
		s.acceptAlarm("the index players.team lacks rows")
	}
}

func TestReadinessTellsHowFarAFillIs(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	old := s.start(newRoster().kind())
	old.enrolMany(200)
	var calls atomic.Int64
	reached := make(chan struct{})
	resumed := make(chan struct{})
	resume := sync.OnceFunc(func() { close(resumed) })
	defer resume()
	next := newRoster().withTeams("team", func(player) bool {
		if calls.Add(1) == 150 { // in the second step
			close(reached)
			<-resumed
		}
		return true
	})
	now := s.start(next.kind())
	<-reached
	require.EqualError(t, now.Check(t.Context()), "the index players.team is being filled: 128 rows are done")
	require.NoError(t, old.tryPut(enrol(0, "moved", "t9")), "a commit does not wait for a step")
	resume()
	now.requireTeams(next)
	require.NoError(t, now.readiness())
}

func TestTheLastIndexIsRemovedAndComesBack(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 2)
	first := teamRoster()
	old := s.start(first.kind())
	old.put(enrol(1, "ann", "t0"), enrol(2, "bob", "t0"))
	terms := &fence.History{Service: s.Name}
	for _, c := range s.log.All(0) {
		terms = terms.With(&c)
	}

	without := s.fenced(1).start(newRoster().kind())
	without.put(enrol(1, "ann", "t1"), enrol(3, "cid", "t0"))
	require.Error(t, old.tryPut(enrol(4, "dan", "t1")))
	_ = old.stop() // it may have ended by itself
	s.awaitEntries(0)

	s.rollBack(*terms.Current())
	back := s.start(first.kind())
	back.requireTeams(first)
	back.put(enrol(4, "dan", "t1"))
	require.Error(t, without.tryPut(enrol(5, "eve", "t1")))
}

func TestANewVersionSearchesForDuplicatesAfterItsDeadLetters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		old := s.start(newRoster().kind())
		old.put(enrol(1, "ann", "t0"))
		s.raw(0, "enrolled", `{"Players":[{"Key":{"Club":"club","Number":3},"Row":{"Nick":"cid","Team":"t0"}}]}`) // without its lock
		beside := s.emptied().version(2).with(func(o *service.Options) { o.OwnDatabase = true })
		now := beside.start(fullRoster().kind())
		settle()
		require.ErrorContains(t, now.Check(t.Context()), "version 2 has not served yet")
		old.put(enrol(2, "Ann", "t0"))
		beside.discard(1)
		settle()
		now.awaitDuplicates()
	})
}

// The database fails over to a replica that has neither the fill nor anything later.
func TestAFailoverLosesAFill(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		s.after([]service.Event{teamRoster().kind()}, enrol(1, "ann", "t0"))
		back := "BEGIN IMMEDIATE;"
		for _, table := range []string{"waltz_service_records", "waltz_index_entries", "waltz_keys", "waltz_high_water_marks"} {
			require.NoError(t, sqldb.Exec(t.Context(), s.address, fmt.Sprintf("CREATE TABLE old_%s AS SELECT * FROM %[1]s", table)))
			back += fmt.Sprintf("DELETE FROM %s; INSERT INTO %[1]s SELECT * FROM old_%[1]s;", table)
		}
		now := s.start(fullRoster().kind())
		settle()
		require.NoError(t, now.Check(t.Context()))
		require.NoError(t, sqldb.Exec(t.Context(), s.address, back+"COMMIT"))
		require.Error(t, now.tryPut(enrol(2, "ann", "t0")))
		require.Regexp(t, "the index players.nick is no longer complete.*after a rollback, keep this release stopped", now.ends())
	})
}

// The first build waits for the repair of duplicates, and a second one is deployed instead.
func TestAWaitingBuildWritesNoEntriesAfterAnothersSeal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1).fenced(1)
		s.after([]service.Event{newRoster().kind()}, enrol(1, "ann", "t0"), enrol(2, "Ann", "t0"))
		waiting := s.start(fullRoster().kind())
		waiting.awaitDuplicates()
		change := func(from, to string) {
			update := fmt.Sprintf(`UPDATE waltz_service_records SET record = replace(record, '%s', '%s')`, from, to)
			require.NoError(t, sqldb.Exec(t.Context(), s.address, update))
		}
		change(`"build":"`, `"build":"other`)
		next := teamRoster().withNicks("nick", strings.Clone)
		corrected := s.start(next.kind())
		corrected.requireTeams(next)
		require.NoError(t, corrected.stop())
		change(`"sealedBy":"`, `"sealedBy":"other`)

		nick, err := next.byNick.Lock("cid")
		require.NoError(t, err)
		team, err := next.inTeam.Lock("t0")
		require.NoError(t, err)
		row := waltz.LockName("players").Text("club/3")
		s.raw(0, "enrolled", `{"Players":[{"Key":{"Club":"club","Number":3},"Row":{"Nick":"cid","Team":"t0"}}]}`, row, nick, team)
		require.ErrorContains(t, waiting.ends(), "another build of the service has completed the index")
		require.Len(t, s.sql(`SELECT nick FROM players`), 2)
	})
}

func TestAWithdrawnChangeOfAnIndexCausesNoEndlessSweep(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		s.after([]service.Event{teamRoster().kind()}, enrol(1, "ann", "t0"), enrol(2, "ann", "t0"))
		changed := newRoster().withNicks("team", strings.Clone)
		withdrawn := s.fenced(1).start(changed.kind())
		settle()
		require.ErrorContains(t, withdrawn.Check(t.Context()), "the unique index players.team is new")
		_, err := changed.players.Get(t.Context(), withdrawn.Service, playerKey{"club", 1})
		require.NoError(t, err, "rows can be read meanwhile")
		require.NoError(t, withdrawn.stop())

		var calls atomic.Int64
		s.start(newRoster().withTeams("team", func(player) bool { return calls.Add(1) > 0 }).kind())
		settle()
		before := calls.Load()
		settle()
		require.Equal(t, before, calls.Load())
	})
}
