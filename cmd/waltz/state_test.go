package main

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/hole"
	dbidentity "github.com/waltz-log/waltz/internal/pglog/identity"
	"github.com/waltz-log/waltz/internal/pglog/logdb"
	"github.com/waltz-log/waltz/internal/pglog/pgmeta"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/waltz"
)

// logState is the metadata that a log's events can't rebuild.
type logState struct {
	Declarations, LocksMax, Preferred, Archive string

	Kinds, Ancestors []string
	RetentionBytes   int64
	Holes            hole.List
	Sealed           bool
	Doubt            dbidentity.Doubt
}

func onMetadata(t *testing.T, address string, do func(*logdb.DB, metadata.Store)) {
	db, err := logdb.Open(t.Context(), address, logdb.Options{})
	require.NoError(t, err)
	defer db.Close()
	m := pgmeta.New(db)
	defer m.Close()
	do(db, m)
}

func logStateOf(t *testing.T, address string) (s logState) {
	ctx := t.Context()
	onMetadata(t, address, func(db *logdb.DB, m metadata.Store) {
		declarations, _, err := metadata.LoadDeclarations(ctx, m)
		require.NoError(t, err)
		s.Declarations = string(declarations)
		s.Kinds, err = metadata.LoadKinds(ctx, m)
		require.NoError(t, err)
		s.Sealed, err = metadata.Sealed(ctx, m)
		require.NoError(t, err)

		ancestors, err := metadata.LoadAncestors(ctx, m)
		require.NoError(t, err)
		for _, a := range ancestors {
			s.Ancestors = append(s.Ancestors, a.Key)
		}

		retention, _, err := metadata.LoadRetention(ctx, m)
		require.NoError(t, err)
		s.RetentionBytes = retention.Bytes
		s.Archive = retention.Archive
		s.Holes = retention.Lost()

		assignment, _, err := metadata.LoadAssignment(ctx, m)
		require.NoError(t, err)
		for _, owner := range assignment.Partitions {
			s.Preferred += owner.Prefer + owner.Fallback
		}

		if locksMax, _, err := m.Get(ctx, "locks-max"); !errors.Is(err, metadata.ErrNotFound) {
			require.NoError(t, err)
			s.LocksMax = string(locksMax)
		}

		verdict, err := dbidentity.New(db, m, false).Read(ctx)
		require.NoError(t, err)
		s.Doubt = verdict.Doubt
	})
	return s
}

func TestARestoredLogWaitsForNoDatabaseAndKeepsItsSites(t *testing.T) {
	t.Parallel()
	dir, from, into := t.TempDir(), t.TempDir(), t.TempDir()
	on := func(id contract.Identity) contract.Resident {
		return contract.Resident{Build: &contract.Build{Service: "seats", Served: true}, In: &contract.Database{Identity: id}}
	}
	lost := on(contract.Identity{ID: "lost", Site: "a", Rank: 1})
	next := on(contract.Identity{ID: "next", Site: "a", Rank: 2})

	log := dialFolder(t, dir)
	before, err := contract.Update(t.Context(), log, func(c *contract.Catalog) error {
		c.SignOn(lost.Build, "instance", time.Now())
		c.Attend(lost, "instance")
		return nil
	})
	require.NoError(t, errors.Join(err, log.Close()))
	require.Len(t, before.Protected(next), 1)

	commandSays(t, 0, "", "backup", "run", "--log", "file://"+dir, "--to", from)
	restored(t, "--from", from, "--dir", into)

	after, err := contract.Load(t.Context(), dialFolder(t, into))
	require.NoError(t, err)
	require.Empty(t, after.Protected(next))
	require.ErrorContains(t, after.CheckSite(on(contract.Identity{ID: "laptop", Rank: 3})), "WALTZ_SITE")
}

func TestMetadataThroughOperations(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	pair := dbtest.PostgreSQLPair(t)
	name := pair.CreateDatabase(t)
	log := pair.URL(name)

	damaged := packedBackup(t, backup.Manifest{ClusterKey: "first"}, 10)
	loseSecondPack(t, damaged)
	key := restored(t, "--from", damaged, "--allow-holes", "--into", log).ClusterKey

	archive := t.TempDir()
	change := func(word, number string) {
		c, err := waltz.Dial(ctx, log+"&locks-max="+number, waltz.Options{Schemes: []waltz.Scheme{pglog.Scheme}})
		require.NoError(t, err)
		require.NoError(t, c.DeclareKinds(ctx, word))
		publish(t, c, seatsBuild(word), contract.Use{Kind: 1})
		_, err = dbidentity.Of(c).Check(ctx, dbidentity.Witness{Policy: dbidentity.Hold})
		require.NoError(t, err)
		require.NoError(t, c.Close())

		commandSays(t, 0, "", "cluster", "retention", "--log", log, "--retention", number+"MiB", "--archive", archive)
		onMetadata(t, log, func(_ *logdb.DB, m metadata.Store) {
			assignment, version, err := metadata.LoadAssignment(ctx, m)
			require.NoError(t, err)
			assignment.Partitions[0].Prefer = word[:1]
			assignment.Partitions[0].Fallback = word[1:]
			_, err = metadata.SaveAssignment(ctx, m, assignment, version)
			require.NoError(t, err)
		})
	}
	change("kept", "300")
	commandSays(t, 0, "", "log", "seal", "--log", log)
	want := logState{
		Declarations: logStateOf(t, log).Declarations, Kinds: []string{"kept"}, Ancestors: []string{"first"}, Holes: hole.List{{First: 3, Last: 5}},
		LocksMax: "300", Preferred: "kept", Archive: archive, RetentionBytes: 300 << 20, Sealed: true,
	}
	require.NotEmpty(t, want.Declarations)
	require.Equal(t, want, logStateOf(t, log))

	// A new log inherits what describes the events, and no setting of the old place.
	from := t.TempDir()
	commandSays(t, 0, "", "backup", "run", "--log", log, "--to", from)
	inherited := logState{Declarations: want.Declarations, Kinds: want.Kinds, Ancestors: []string{"first", key}, Holes: want.Holes}
	for operation, flags := range map[string][]string{"restore": nil, "move": {"--move-from", log}} {
		into := log + "&log-schema=" + operation
		stdout, stderr, code := runHere(slices.Concat([]string{"restore", "--from", from, "--into", into}, flags))
		require.Zero(t, code, stderr)
		require.Regexp(t, `(?s)dropped_settings +the retention of 300.*locks-max=300`, stdout)
		require.Equal(t, inherited, logStateOf(t, into), operation)
	}

	copied := pair.CreateDatabase(t)
	require.NoError(t, pair.Load(copied, pair.Dump(t, name)))
	want.Doubt = dbidentity.OtherOrigin
	require.Equal(t, want, logStateOf(t, pair.URL(copied)), "copy")

	pair.KillPrimary(t, func() {
		commandSays(t, 0, "", "log", "unseal", "--log", log)
		change("lost", "400")
	})
	want.Doubt = dbidentity.OtherTimeline
	require.Equal(t, want, logStateOf(t, log), "lossy failover")
}

func TestDiscardsThroughOperations(t *testing.T) {
	t.Parallel()
	pair := dbtest.PostgreSQLPair(t)
	name := pair.CreateDatabase(t)
	db := pair.URL(name)
	p := &payouts{t: t}
	log := p.serveLog(t.TempDir())
	requireStates := func(db, operation string) {
		commandSays(t, 0, "", "sink", "rebuild", askedSink(t, log.address, db))
		for id, state := range map[string]string{"0": "discarded", "1": "dead"} {
			shown := outputOf("dead", "show", "--db", db, "--view", "asked", "--partition", "0", "--id", id, "-o", "json")()
			require.Regexp(t, `"state": ?"`+state, shown, operation)
		}
	}
	discard := func(id string) {
		commandSays(t, 0, "", "dead", "discard", "--db", db, "--view", "asked", "--partition", "0", "--id", id, "--reason", "a mistake")
	}
	for range 2 {
		commandSays(t, 0, "", "log", "append", "--log", log.address, "--partition", "0", "--kind", "asked", "not JSON")
	}
	commandSays(t, 0, "", "sink", "rebuild", askedSink(t, log.address, db))
	discard("0")

	log = p.restore(backUpLog(t, log.Client))
	requireStates(db, "restore")

	log = payoutLog{address: moveTo(t, log.address, "folder")}
	requireStates(db, "move")

	copied := pair.CreateDatabase(t)
	require.NoError(t, pair.Load(copied, pair.Dump(t, name)))
	requireStates(pair.URL(copied), "copy")

	pair.KillPrimary(t, func() { discard("1") })
	requireStates(db, "a lost discard waits for the operator again")
}
