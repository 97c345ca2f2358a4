package service_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// A club has players, each with a nickname and a team.
type (
	playerKey struct {
		Club   string
		Number int64
	}
	player struct{ Nick, Team string }
	// enrolled puts players, and deletes those without a nickname.
	enrolled  struct{ Players []enrolment }
	enrolment struct {
		Key playerKey
		Row player
	}
)

func enrol(number int64, nick, team string) enrolled {
	return enrolled{[]enrolment{{playerKey{"club", number}, player{nick, team}}}}
}

// roster is one release of the club's service.
type roster struct {
	players *service.Table[playerKey, player]
	byNick  *service.Unique[playerKey, player, string]
	inTeam  *service.Group[playerKey, player, string, playerKey]
}

func newRoster() *roster { return &roster{players: service.NewTable[playerKey, player]("players")} }

func (r *roster) withNicks(name string, nick func(string) string) *roster {
	r.byNick = service.NewUnique(r.players, name, func(_ playerKey, p player) (string, bool) { return nick(p.Nick), true })
	return r
}

func (r *roster) withTeams(name string, member func(player) bool) *roster {
	r.inTeam = service.NewGroup(r.players, name, func(_ playerKey, p player) (string, bool) { return p.Team, member(p) })
	return r
}

func everyPlayer(player) bool { return true }

func teamRoster() *roster { return newRoster().withTeams("team", everyPlayer) }
func fullRoster() *roster { return teamRoster().withNicks("nick", strings.ToLower) }

func (r *roster) kind() service.Event {
	return service.Apply("enrolled", func(w *service.Writes, e enrolled) {
		for _, p := range e.Players {
			if p.Row.Nick == "" {
				r.players.Delete(w, p.Key)
			} else {
				r.players.Put(w, p.Key, p.Row)
			}
		}
	}, r.players)
}

// enrolMany commits the players 0 to n-1 of two clubs, in three teams.
func (r *running) enrolMany(n int64) {
	var all []enrolment
	for i := range n {
		all = append(all, enrolment{playerKey{[]string{"club", "Other/club"}[i%2], i}, player{fmt.Sprint("p", i), fmt.Sprint("t", i%3)}})
	}
	for some := range slices.Chunk(all, 50) {
		require.NoError(r.t, r.tryPut(enrolled{some}))
	}
	r.put()
}

// requireTeams compares the lists of the index with the table, in and outside of a decision.
func (r *running) requireTeams(of *roster) {
	r.t.Helper()
	want := r.rows(3, `SELECT team, club, number FROM players`)
	var got, decided []string
	lines := func(page service.Page[playerKey, player]) (all []string) {
		for _, e := range page.Entries {
			all = append(all, fmt.Sprintf("%s|%s|%d", e.Row.Team, e.Key.Club, e.Key.Number))
		}
		return all
	}
	for _, team := range r.rows(1, `SELECT DISTINCT team FROM players`) {
		within := service.Range[playerKey]{Limit: 1000}
		page, err := of.inTeam.Get(r.t.Context(), r.Service, team, within)
		require.NoError(r.t, err)
		got = append(got, lines(page)...)
		err = r.do(func(d *service.Decision) error {
			page, _ = of.inTeam.List(d, team, within)
			return errNo
		})
		require.Equal(r.t, service.CodeDeclined, r.CodeOf(err), "%v", err)
		decided = append(decided, lines(page)...)
	}
	slices.Sort(want)
	require.Equal(r.t, want, slices.Sorted(slices.Values(got)))
	require.Equal(r.t, want, slices.Sorted(slices.Values(decided)))
}

// awaitEntries waits until the database has a number of entries for each player.
func (s site) awaitEntries(each int) {
	s.t.Helper()
	query := fmt.Sprintf(`SELECT (SELECT count(*) FROM waltz_index_entries) - %d * (SELECT count(*) FROM players)`, each)
	s.eventually(func() bool { return s.sql(query)[0] == "0" })
}

// withoutIndexes does what waltz service fence --without does, if the release before had no index.
func (s site) withoutIndexes(names ...string) {
	s.rollBack(fence.Terms{})
	s.unseal(names...)
}

func (s site) unseal(names ...string) {
	survey, err := servicedb.Find(s.t.Context(), s.address)
	require.NoError(s.t, err)
	named := func(feature string) bool { return slices.Contains(names, fence.IndexName(feature)) }
	require.NoError(s.t, servicedb.RemoveIndexes(s.t.Context(), &survey.Of(s.Name)[0], named))
}

// awaitDuplicates waits until an instance has refused to take over.
func (r *running) awaitDuplicates() {
	r.t.Helper()
	err := r.tryPut(enrol(9999, "new", "t0"))
	require.ErrorContains(r.t, err, "of its values are in several rows")
	require.Equal(r.t, service.CodeUnavailable, r.CodeOf(err))
	require.ErrorContains(r.t, r.Check(r.t.Context()), "the unique index players.nick is new")
}

func TestAnIndexIsAddedToALiveService(t *testing.T) {
	t.Parallel()
	onEachSystem(t, 1, func(t *testing.T, s site) {
		old := s.start(newRoster().kind())
		old.enrolMany(300)
		old.put(enrol(1000, "P7", "t0"))

		// Duplicates are named, and the old release continues.
		next := fullRoster()
		refused := s.start(next.kind())
		refused.awaitDuplicates()
		require.Regexp(t, `index=players.nick rows=2 keys=.*Other%2Fclub/7.*club/1000`, refused.logged())
		require.NoError(t, refused.stop())

		// It applies these alone, behind the scan.
		old.put(enrol(0, "moved", "t9"), enrol(2, "", ""), enrol(1001, "late", "t1"), enrol(1000, "repaired", "t0"))
		now := s.start(next.kind())
		now.requireTeams(next)
		require.Equal(t, service.CodeDeclined, now.CodeOf(now.tryPut(enrol(5000, "LATE", "t0"))))
		now.put(enrol(5000, "p2", "t0"))
		require.Error(t, old.tryPut(enrol(5001, "late", "t0")))
		s.awaitEntries(2)
		s.refuses("waltz service fence test --without players.nick,players.team", newRoster().kind())
		s.start(next.kind()).requireTeams(next)
	})
}

func TestAnIndexIsAddedUnderLoad(t *testing.T) {
	t.Parallel()
	testrun.Long(t)
	onEachSystem(t, 1, func(t *testing.T, s site) {
		old := s.start(newRoster().kind())
		old.enrolMany(1500)
		var load sync.WaitGroup
		for seed := range uint64(2) {
			load.Go(func() {
				random := rand.New(rand.NewPCG(seed, 0))
				for n := 0; ; n++ {
					nick := fmt.Sprint("n", seed, "-", n)
					if random.IntN(4) == 0 {
						nick = ""
					}
					if old.tryPut(enrol(random.Int64N(1500), nick, fmt.Sprint("t", random.IntN(5)))) != nil {
						return
					}
				}
			})
		}
		next := fullRoster()
		both := []*running{s.start(next.kind()), s.start(next.kind())}
		load.Wait()
		for _, now := range both {
			now.requireTeams(next)
		}
		s.awaitEntries(2)
	})
}

func TestADuplicateIsRepairedWhileTheNewReleaseWaits(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 2)
	old := s.start(newRoster().kind())
	old.put(enrol(1, "ann", "t0"), enrol(2, "Ann", "t0"))
	now := s.start(fullRoster().kind())
	now.awaitDuplicates()
	old.put(enrol(2, "bob", "t0"))
	s.eventually(func() bool { return now.Check(t.Context()) == nil })
	require.Equal(t, service.CodeDeclined, now.CodeOf(now.tryPut(enrol(3, "Bob", "t0"))))
}

func TestAFillResumes(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	old := s.start(newRoster().kind())
	const players = 600
	old.enrolMany(players)

	// The first instance ends in the middle of its second step.
	var calls atomic.Int64
	ctx, kill := context.WithCancel(t.Context())
	killed, err := service.Open(ctx, s.Options, newRoster().withTeams("team", func(player) bool {
		if calls.Add(1) == 200 {
			kill()
		}
		return true
	}).kind())
	require.NoError(t, err)
	require.NoError(t, killed.Run(ctx))
	done := s.sql(`SELECT count(*) FROM waltz_index_entries`)
	require.NotEqual(t, []string{"0"}, done)
	old.put(enrol(-1, "first", "t0"))

	var first atomic.Pointer[string]
	next := newRoster().withTeams("team", func(p player) bool {
		first.CompareAndSwap(nil, &p.Nick)
		return true
	})
	s.start(next.kind()).requireTeams(next)
	require.NotEqual(t, "p1", *first.Load(), "the first row was scanned again")
}

func TestAFillOfAnotherBuildBeginsAgain(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	old := s.start(newRoster().kind())
	old.put(enrol(1, "ann", "t0"), enrol(2, "Ann", "t0"))
	refused := s.start(fullRoster().kind())
	refused.awaitDuplicates()
	require.NoError(t, refused.stop())
	require.NoError(t, sqldb.Exec(t.Context(), s.address, `UPDATE waltz_service_records SET record = replace(record, '"build":"', '"build":"other')`))

	now := s.start(teamRoster().withNicks("nick", strings.Clone).kind())
	require.Equal(t, service.CodeDeclined, now.CodeOf(now.tryPut(enrol(3, "Ann", "t0"))))
	s.awaitEntries(2)
}

func TestADeadLetterIsAppliedDuringAFill(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	old := s.start(newRoster().kind())
	old.put(enrol(1, "ann", "t0"), enrol(2, "Ann", "t0"))
	s.raw(0, "enrolled", `{"Players":[{"Key":{"Club":"club","Number":3},"Row":{"Nick":"cid","Team":"t0"}}]}`) // without its lock
	old.put()
	next := fullRoster()
	refused := s.start(next.kind())
	refused.awaitDuplicates()
	require.NoError(t, refused.stop())

	require.NoError(t, old.stop())
	old = s.start(newRoster().kind().AcceptUnlocked())
	s.retry(2)
	s.eventually(func() bool { return len(s.sql(`SELECT nick FROM players`)) == 3 })
	old.put(enrol(2, "bob", "t0"))
	s.start(next.kind()).requireTeams(next)
}

func TestAnIndexIsRolledBackAndAddedAgain(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 2)
	next := teamRoster()
	now := s.start(next.kind())
	now.enrolMany(10)
	s.withoutIndexes("players.team")
	old := s.start(newRoster().kind())
	s.awaitEntries(0)
	old.put(enrol(0, "ann", "t9"), enrol(20, "bob", "t9"))
	_, err := next.inTeam.Get(t.Context(), now.Service, "t9", service.Range[playerKey]{})
	require.Error(t, err)
	require.ErrorContains(t, now.ends(), "the index players.team is no longer complete")

	// A restart does not undo the rollback.
	fenced := s.start(next.kind())
	require.ErrorContains(t, fenced.tryPut(enrol(1, "cid", "t0")), "was rolled back: to add it again, set Options.Fence to 1")
	_, err = next.inTeam.Get(t.Context(), fenced.Service, "t9", service.Range[playerKey]{})
	require.ErrorIs(t, err, service.ErrFenced)
	old.put(enrol(21, "cid", "t9"))
	require.NoError(t, fenced.stop())

	s.fenced(1).start(next.kind()).requireTeams(next)
}

func TestAnIndexIsRenamed(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	first := teamRoster()
	old := s.start(first.kind())
	old.put(enrol(1, "ann", "t0"), enrol(2, "Ann", "t0"))
	next := newRoster().withTeams("squad", everyPlayer).withNicks("nick", strings.ToLower)
	s.refuses("the index players.team is missing", next.kind())
	_, err := s.try(next.kind())
	require.ErrorContains(t, err, "set Options.Fence to 1")
	require.NotContains(t, err.Error(), "--without", "that would stop the release that serves")

	// The old release keeps its index until the new one can take over.
	now := s.fenced(1).start(next.kind())
	now.awaitDuplicates()
	old.put(enrol(3, "cid", "t1"))
	old.requireTeams(first)
	require.NoError(t, old.tryPut(enrol(2, "bob", "t1")))

	s.eventually(func() bool { return now.Check(t.Context()) == nil })
	now.put(enrol(4, "dan", "t1"))
	now.requireTeams(next)
	s.awaitEntries(2)
	s.refuses("the index players.nick is missing", first.kind())
}

func TestAChangedIndexIsRefused(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	first := s.start(fullRoster().kind())
	first.put(enrol(1, "Ann", "t0"), enrol(2, "bob", "t1"))
	s.eventually(func() bool {
		return strings.Count(s.sql(`SELECT record FROM waltz_service_records`)[0], `"swept"`) == 2
	})
	require.NoError(t, first.stop())

	s.refuses(`the function of the index players.nick has changed: it gives another entry for the key "club/1"`, teamRoster().withNicks("nick", strings.Clone).kind())
	// The made-up row does not show the next edit, which another executable would have.
	s.changeByHand(`UPDATE waltz_service_records SET record = json_remove(record, '$.index_builds')`)
	narrower := newRoster().withNicks("nick", strings.ToLower).withTeams("team", func(p player) bool { return p.Team != "t1" })
	s.refuses("so give the index a new name, and raise Options.Fence", narrower.kind())

	sorted := newRoster().withNicks("nick", strings.ToLower)
	byNick := service.NewSortedGroup(sorted.players, "team", func(_ playerKey, p player) (string, string, bool) { return p.Team, p.Nick, true })
	s.refuses("the index players.team has changed: it was", sorted.kind())
	page, err := byNick.Get(t.Context(), s.fenced(1).start(sorted.kind()).Service, "t1", service.Range[string]{})
	require.NoError(t, err)
	require.Len(t, page.Entries, 1)
	s.awaitEntries(2)
}

func TestANewVersionAddsAnIndex(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 2)
	old := s.start(newRoster().kind())
	old.put(enrol(1, "ann", "t0"), enrol(2, "Ann", "t0"))
	next := fullRoster()
	now := s.version(2).start(next.kind())
	now.awaitDuplicates()
	old.put(enrol(2, "bob", "t1"))
	s.eventually(func() bool { return now.Check(t.Context()) == nil })
	old.requireFenced(enrol(3, "bob", "t0"))
	now.put(enrol(3, "cid", "t0"))
	now.requireTeams(next)

	// A rebuild passes the duplicate.
	rebuilt := s.emptied().start(next.kind())
	rebuilt.requireTeams(next)
	require.NoError(t, rebuilt.readiness())
}

func TestARestoredDatabaseIsFilledAgain(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	backup := s.emptied()
	backup.after([]service.Event{newRoster().kind()}, enrol(1, "ann", "t0"), enrol(2, "bob", "t0"))
	next := teamRoster()
	s.after([]service.Event{next.kind()}, enrol(2, "bob", "t1"), enrol(3, "cid", "t0"))
	restored := backup.start(next.kind())
	restored.requireTeams(next)
	require.NoError(t, restored.stop())

	require.NoError(t, sqldb.Exec(t.Context(), backup.address, `DROP TABLE waltz_index_entries`))
	backup.start(next.kind()).requireTeams(next)
}

func TestAnInstanceWithoutAnIndexStopsAtItsSeal(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	old := s.start(newRoster().kind())
	old.put(enrol(1, "ann", "t0"))
	next := teamRoster()
	now := s.start(next.kind())
	now.requireTeams(next)
	require.NoError(t, now.stop())
	lock, err := next.inTeam.Lock("t0")
	require.NoError(t, err)
	row := waltz.LockName("players").Text("club/2")
	s.raw(0, "enrolled", `{"Players":[{"Key":{"Club":"club","Number":2},"Row":{"Nick":"bob","Team":"t0"}}]}`, row, lock)
	require.ErrorContains(t, old.ends(), "this instance does not have the index players.team")
	s.start(next.kind()).requireTeams(next)
}

func TestALimitedUserFillsAnIndexAfterMigrate(t *testing.T) {
	t.Parallel()
	testrun.Also(testrun.OnPostgreSQL)
	s := newSite(t, "postgresql", 1)
	old := s.start(newRoster().kind())
	old.enrolMany(10)
	require.Equal(t, []string{"NULL"}, s.sql(`SELECT to_regclass('waltz_index_entries')`))
	next := teamRoster()
	require.NoError(t, service.Migrate(t.Context(), s.Options, next.kind()))
	old.put(enrol(20, "ann", "t0"))
	s.limited().start(next.kind()).requireTeams(next)
}
