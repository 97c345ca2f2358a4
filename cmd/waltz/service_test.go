package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/peer"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/servicestate/fixednames"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

type (
	seatSold struct{ Seat, Buyer string }
	seatRow  struct{ Buyer string }
	seatNote struct{ Text string }
)

// theatre is a log and a database, on which versions of services run.
type theatre struct {
	*testing.T
	log, db string
}

func onEachTheatre(t *testing.T, test func(th theatre)) {
	testrun.Also(testrun.OnMySQL)
	testrun.Also(testrun.OnPostgreSQL)
	for _, system := range dbtest.Systems() {
		t.Run(system, func(t *testing.T) {
			if system != "sqlite" {
				testrun.Long(t)
			}
			t.Parallel()
			test(newTheatre(t, system))
		})
	}
}

func newTheatre(t *testing.T, system string) theatre {
	node, err := embedded.Open(t.Context(), embedded.Options{Dir: t.TempDir(), Listen: "127.0.0.1:0"})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, node.Close(context.Background())) })
	return theatre{T: t, log: "waltz://" + node.Addr().String(), db: databaseOn(t, system)}
}

// databaseOn returns the address of a new database.
func databaseOn(t *testing.T, system string) string {
	switch system {
	case "postgresql":
		return servers.PostgreSQL(t).NewDatabase(t)
	case "mariadb":
		return servers.MariaDB(t).NewDatabase(t)
	}
	return sqliteFile(t)
}

func databaseAt(address string) service.Database {
	switch {
	case postgres.IsURL(address):
		return postgres.At(address)
	case mysql.IsURL(address):
		return mysql.At(address)
	}
	return sqlite.At(address)
}

// open opens a service with a table that Waltz keeps, two of its own and a reaction that fails. A note
// without a text becomes a dead letter.
func (th theatre) open(name string, version int, more ...string) (*service.Service, error) {
	seats := service.NewTable[string, seatRow](name + "_seats")
	return service.Open(th.Context(), service.Options{
		Name: name, Version: version, Log: th.log, Database: databaseAt(th.db), Logger: slog.New(slog.DiscardHandler),
		Policy: applier.PolicyDeadLetter, NoRehearsals: true,
		Tables: append([]string{
			"CREATE TABLE IF NOT EXISTS " + name + "_drafts (id INTEGER PRIMARY KEY, text VARCHAR(20) NOT NULL)",
			"ALTER TABLE " + name + "_drafts RENAME TO " + name + "_notes",
			"CREATE TABLE IF NOT EXISTS " + name + "_replies (note INTEGER, FOREIGN KEY (note) REFERENCES " + name + "_notes (id))",
		}, more...),
	},
		service.Apply(name+" sold", func(w *service.Writes, s seatSold) { seats.Put(w, s.Seat, seatRow{s.Buyer}) }, seats),
		service.On(name+" noted", func(ctx context.Context, tx service.Tx, n seatNote) error {
			return tx.Exec(ctx, fmt.Sprintf("INSERT INTO %s_notes VALUES (%d, nullif('%s', ''))", name, tx.ID, n.Text))
		}, service.ChangesNothing[seatNote]()),
		service.Effect("mail", func(context.Context, string, seatSold) (any, error) {
			return nil, fmt.Errorf("version %d has no mailbox", version)
		}).With(service.ReactionOptions{Attempts: 1}))
}

// play runs a service until it has applied some values, and their reactions are dead-lettered.
func (th theatre) play(s *service.Service, err error) func(values ...any) {
	require.NoError(th, err)
	return func(values ...any) {
		th.Helper()
		ctx, cancel := context.WithCancel(th.Context())
		var running sync.WaitGroup
		running.Go(func() { assert.NoError(th, s.Run(ctx)) })
		defer running.Wait()
		defer cancel()
		require.NoError(th, s.CatchUp(ctx))
		for _, v := range values {
			res, err := s.Decide(ctx, rand.Text(), func(d *service.Decision) error { return d.Put(v) })
			require.NoError(th, err)
			if _, is := v.(seatSold); is {
				poll.EventuallyWithT(th, func(c *assert.CollectT) {
					stdout, _, _ := runHere([]string{"reaction", "list", "--service", s.Name(), "--db", th.db})
					assert.Regexp(c, fmt.Sprintf(`mail +0 +%d .*no mailbox`, res.ID), stdout)
				}, time.Minute, 20*time.Millisecond)
			}
		}
		require.NoError(th, s.CatchUp(ctx))
	}
}

func (th theatre) waltz(want int, args ...string) string {
	th.Helper()
	stdout, stderr, code := runHere(append(args, "--db", th.db))
	require.Equal(th, want, code, stderr)
	return stdout + stderr
}

func (th theatre) status(args ...string) (out serviceStatus) {
	th.Helper()
	require.NoError(th, json.Unmarshal([]byte(th.waltz(0, append([]string{"service", "status", "-o", "json"}, args...)...)), &out))
	return out
}

// contents returns the number of rows in each table of the first database.
func (th theatre) contents() map[string]string {
	all := map[string]string{}
	require.NoError(th, viewdb.With(th.db, func(db viewdb.DB) error {
		tables, err := db.Catalog().Relations(th.Context())
		for _, table := range tables {
			rows, failed := sqltable.Strings(th.Context(), sqltable.Standard(db.Pool), 1, "SELECT count(*) FROM "+table.Name)
			all[table.Name] = strings.Join(slices.Concat(rows...), "")
			err = errors.Join(err, failed)
		}
		return err
	}))
	return all
}

func TestVersionsOfAServiceAreListedAndDropped(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	onEachTheatre(t, func(th theatre) {
		const shared = "CREATE TABLE IF NOT EXISTS halls (id INTEGER PRIMARY KEY)"
		require.NoError(th, sqldb.Exec(th.Context(), th.db, "CREATE TABLE mine (id INTEGER)", "INSERT INTO mine VALUES (1)"))
		th.play(th.open("opera2", 1, shared))(seatSold{"A1", "ann"}, seatNote{""})
		without := th.contents()
		th.play(th.open("opera", 1, shared))(seatSold{"A1", "bob"}, seatNote{"hello"})
		require.Contains(th, th.waltz(1, "service", "drop", "opera", "--version", "1", "--idle", "0"), "it is the active version")
		th.play(th.open("opera", 2, shared))(seatNote{"later"})

		versions := th.status("opera", "--log", th.log).Versions
		require.Len(th, versions, 2)
		require.Equal(th, []string{"opera_seats", "opera_notes", "opera_replies", "halls"}, versions[0].Tables)
		require.Contains(th, versions[1].Place, "_v2")
		require.Positive(th, *versions[0].Partitions[0].Behind)
		require.Zero(th, *versions[1].Partitions[0].Behind)
		require.Equal(th, []bool{false, true}, []bool{versions[0].Active, versions[1].Active})
		require.Regexp(th, `opera2 +1 +\w+ \S+ +yes +yes +\d+ +\? +1\n`, th.waltz(0, "service", "status"))

		drop := []string{"service", "drop", "opera", "--version", "1"}
		require.Contains(th, th.waltz(1, drop...), "still writing it")
		drop = append(drop, "--idle", "0")
		require.Contains(th, th.waltz(1, drop...), "older than the service: opera_notes, opera_replies;")
		drop = append(drop, "--own-tables")
		require.NoError(th, sqldb.Exec(th.Context(), th.db, "CREATE TABLE tags (note INTEGER, FOREIGN KEY (note) REFERENCES opera_notes (id) ON DELETE CASCADE)"))
		require.Contains(th, th.waltz(1, drop...), "the table tags has a foreign key to opera_notes")
		require.NoError(th, sqldb.Exec(th.Context(), th.db, "DROP TABLE tags"))
		with := th.contents()
		require.Contains(th, th.waltz(0, append(drop, "--dry-run")...), "tables: opera_seats, opera_notes, opera_replies\n")
		require.Equal(th, with, th.contents())

		require.Contains(th, th.waltz(0, drop...), "another service declares them: halls")
		require.Equal(th, without, th.contents())
		require.Contains(th, th.waltz(0, drop...), "nothing to remove")
		require.Contains(th, th.waltz(1, "service", "drop", "oper", "--version", "1"), `no service "oper"`)
		require.Contains(th, th.waltz(0, "service", "drop", "opera", "--version", "2", "--force"), "Waltz no longer needs the")
		require.Len(th, th.status().Versions, 1)
		th.play(th.open("opera", 1, shared))()
		require.Equal(th, "2", th.contents()["opera_notes"], "it is built again from the log")
	})
}

// A drop that ends after the tables leaves a version that does not start, and the next drop finishes it.
func TestInterruptedDropIsFinished(t *testing.T) {
	t.Parallel()
	th := newTheatre(t, "sqlite")
	th.play(th.open("opera", 1))(seatNote{"hello"})
	require.NoError(t, sqldb.Exec(t.Context(), th.db, "CREATE TRIGGER crash BEFORE DELETE ON waltz_service_kinds BEGIN SELECT raise(ABORT, 'crash'); END"))
	drop := []string{"service", "drop", "opera", "--version", "1", "--force", "--own-tables"}
	require.Contains(t, th.waltz(1, drop...), "crash")
	_, err := th.open("opera", 1)
	require.ErrorContains(t, err, "waltz service drop")
	require.NoError(t, sqldb.Exec(t.Context(), th.db, "DROP TRIGGER crash"))
	th.waltz(0, drop...)
	require.Empty(t, th.status().Versions)
	th.play(th.open("opera", 1))()
	require.Equal(t, "1", th.contents()["opera_notes"])
}

func TestNamesOfADeletedVersionAreDropped(t *testing.T) {
	t.Parallel()
	th := newTheatre(t, "sqlite")
	th.play(th.open("opera", 1))()
	th.play(th.open("opera", 2))()
	require.NoError(t, th.showNames(2))
	require.NoError(t, os.Remove(strings.Replace(strings.TrimPrefix(th.db, "sqlite://"), "view.db", "view_v2.db", 1)))
	require.Contains(t, th.waltz(0, "service", "status"), "a place that is gone")
	th.waltz(0, "service", "drop", "opera", "--version", "2", "--force")
	require.NoError(t, th.showNames(1))
	require.Contains(t, th.waltz(0, "service", "status"), "opera version 1 has the fixed names")
}

func TestAnInstanceStopsAfterAForcedDrop(t *testing.T) {
	t.Parallel()
	onEachTheatre(t, func(th theatre) {
		s, err := th.open("opera", 1)
		require.NoError(th, err)
		ended := make(chan error, 1)
		go func() { ended <- s.Run(th.Context()) }()
		_, err = s.Decide(th.Context(), "", func(d *service.Decision) error { return d.Put(seatNote{"hello"}) })
		require.NoError(th, errors.Join(err, s.CatchUp(th.Context())))
		th.waltz(0, "service", "drop", "opera", "--version", "1", "--force", "--own-tables")
		_, stderr, code := runHere([]string{"log", "append", "--log", th.log, "more"})
		require.Zero(th, code, stderr)
		require.Error(th, <-ended)
		require.Equal(th, "0", th.contents()["waltz_high_water_marks"])
	})
}

func TestDeadLettersAndTasksOfLaterVersionsAreFound(t *testing.T) {
	t.Parallel()
	th := newTheatre(t, "sqlite")
	th.play(th.open("opera", 1))(seatNote{"hello"})
	th.play(th.open("opera", 2))(seatSold{"A1", "ann"}, seatNote{""})
	require.Contains(t, th.waltz(0, "reaction", "list"), "version 2 has no mailbox")

	var dead deadResult
	require.NoError(t, json.Unmarshal([]byte(th.waltz(0, "dead", "list", "-o", "json")), &dead))
	require.Len(t, dead.Letters, 1)
	require.Equal(t, 2, dead.Letters[0].Version)
	id := fmt.Sprint(dead.Letters[0].TransactionID)
	require.Contains(t, th.waltz(1, "dead", "show", "--id", id), "add --version 2")

	second := th
	second.db = strings.Replace(th.db, "view.db", "view_v2.db", 1)
	require.Contains(t, second.waltz(0, "dead", "show", "--id", id, "--version", "1"), "opera version 2")
	th.waltz(0, "dead", "discard", "--id", id, "--version", "2", "--reason", "empty")
	require.NotContains(t, second.waltz(0, "dead", "list"), "incomplete")
}

func TestMigrateUpReachesTheLaterVersionsOfAService(t *testing.T) {
	t.Parallel()
	onEachTheatre(t, func(th theatre) {
		th.play(th.open("opera", 1))()
		th.play(th.open("opera", 2))()
		later, err := viewdb.Beside(th.Context(), th.db)
		require.NoError(th, err)
		require.Len(th, later, 1)
		second := th
		second.db = later[0].Address
		for _, place := range []theatre{th, second} { // as 0.9.0 has left it
			require.NoError(th, sqldb.Exec(th.Context(), place.db,
				"CREATE TABLE waltz_schema_version AS SELECT * FROM waltz_migrations WHERE version_id <= 5", "DROP TABLE waltz_migrations"))
			place.waltz(1, "migrate", "status", "--check")
		}

		th.waltz(0, "migrate", "up")

		th.waltz(0, "migrate", "status", "--check")
		second.waltz(0, "migrate", "status", "--check")
	})
}

func TestAnInstanceOfAnOldReleaseIsNamedWithTheWay(t *testing.T) {
	t.Parallel()
	th := newTheatre(t, "sqlite")
	th.play(th.open("opera", 1))(seatNote{"hello"})
	beat := func(state string) {
		require.NoError(t, sqldb.Exec(t.Context(), th.db, "UPDATE waltz_heartbeats SET state = '"+state+"', beat_at = "+sqldialect.SQLite.Now()))
	}
	const way = `instance \S+ of the service opera: .*stop it, or upgrade it to v0\.9\.0 first`

	beat(`{"release":"v0.8.0"}`)
	_, err := th.open("ballet", 1)
	require.ErrorIs(t, err, peer.ErrTooOld)
	require.Regexp(t, way, err.Error())
	require.Regexp(t, way, strings.Join(strings.Fields(th.waltz(1, "status", "--log", th.log)), " "))

	for _, state := range []string{`{"release":"v0.9.0"}`, `{"release":"v0.8.0","stopped":true}`} {
		beat(state)
		status, _, _ := runHere([]string{"status", "-o", "json", "--db", th.db, "--log", th.log})
		require.NotContains(t, status, "too old", state)
		th.play(th.open("opera", 1))()
	}
}

// newUser returns the theatre of a user without privileges.
func (th theatre) newUser() (limited theatre, name string) {
	name = "app_" + strings.ToLower(rand.Text()[:8])
	create := "CREATE USER " + name + " IDENTIFIED BY 'secret'"
	if postgres.IsURL(th.db) {
		create = "CREATE ROLE " + name + " LOGIN PASSWORD 'secret'"
	}
	require.NoError(th, sqldb.Exec(th.Context(), th.db, create))
	u, err := url.Parse(th.db)
	require.NoError(th, err)
	u.User = url.UserPassword(name, "secret")
	return theatre{th.T, th.log, u.String()}, name
}

func (th theatre) grant(args ...string) {
	var g grantsResult
	require.NoError(th, json.Unmarshal([]byte(th.waltz(0, append([]string{"migrate", "grants", "-o", "json"}, args...)...)), &g))
	require.NoError(th, sqldb.Exec(th.Context(), th.db, g.Statements...))
}

// showNames gives the fixed names to a version of the service opera.
func (th theatre) showNames(version int) error {
	later, err := viewdb.Beside(th.Context(), th.db)
	require.NoError(th, err)
	places := append([]viewdb.Place{{Address: th.db}}, later...)
	return viewdb.With(th.db, func(first viewdb.DB) error {
		return viewdb.With(places[version-1].Address, func(own viewdb.DB) error {
			names := fixednames.Names{DB: first.Pool, Dialect: first.Dialect, Service: "opera"}
			_, err := names.Show(th.Context(), fixednames.Source{DB: own.Pool, Version: version, Prefix: "current_"})
			return err
		})
	})
}

func TestThePrintedGrantsRunAService(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	onEachTheatre(t, func(owner theatre) {
		if sqlite.IsURL(owner.db) {
			owner.waltz(0, "migrate", "up")
			require.Contains(owner, owner.waltz(0, "migrate", "grants", "--user", "app"), "-- SQLite has no users")
			return
		}
		const counter = "CREATE TABLE IF NOT EXISTS counters (id SERIAL, n INTEGER)"
		create := func(version int) {
			s, err := owner.open("opera", version, counter)
			require.NoError(owner, err)
			require.NoError(owner, s.Close())
		}
		limited, user := owner.newUser()
		create(1)
		owner.grant("--user", user)
		limited.play(limited.open("opera", 1, counter))(seatSold{"A1", "ann"}, seatNote{"hello"})
		require.NoError(owner, sqldb.Exec(owner.Context(), limited.db, "INSERT INTO counters (n) VALUES (1)"))
		require.ErrorContains(owner, sqldb.Exec(owner.Context(), limited.db, "CREATE TABLE more (n INTEGER)"), "denied")

		create(2)
		_, err := limited.open("opera", 2, counter)
		require.ErrorContains(owner, err, "_v2")
		require.ErrorContains(owner, err, "waltz migrate grants --user USER --version 2")
		if postgres.IsURL(owner.db) { // MySQL hides the database
			require.Contains(owner, limited.waltz(1, "service", "drop", "opera", "--version", "2"), "connect as the owner")
		}
		owner.grant("--user", user, "--version", "3")
		create(3)
		for version := 1; version <= 3; version++ {
			limited.play(limited.open("opera", version, counter))()
		}

		require.NoError(owner, owner.showNames(1))
		require.ErrorContains(owner, limited.showNames(2), "denied")
		owner.grant("--user", user, "--fixed-names")
		if mysql.IsURL(owner.db) && dbtest.IsMySQL() { // as the note says
			require.NoError(owner, sqldb.Exec(owner.Context(), owner.db, "DROP VIEW current_counters, current_opera_notes, current_opera_replies, current_opera_seats"))
		}
		require.NoError(owner, limited.showNames(2))
		require.NotContains(owner, owner.waltz(0, "migrate", "grants", "--user", user, "--fixed-names"), "ALTER VIEW", "the user owns them now")
		require.Contains(owner, owner.waltz(0, "service", "status"), "opera version 2 has the fixed names current_counters, current_opera_notes")
		require.Contains(owner, owner.waltz(1, "service", "drop", "opera", "--version", "2", "--idle", "0"), "it is the active version")
		owner.waltz(0, "service", "drop", "opera", "--version", "2", "--force")
		require.NotContains(owner, owner.contents(), "current_counters")
	})
}
