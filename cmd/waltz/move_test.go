package main

import (
	"context"
	"database/sql"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/waltz"
)

// moveLog follows docs/operating/moving.md. place has the flags for the new log.
func moveLog(t *testing.T, old string, place ...string) {
	t.Helper()
	dir := t.TempDir()
	commandSays(t, 0, "sealed", "log", "seal", "--log", old)
	commandSays(t, 0, "", "backup", "run", "--log", old, "--to", dir)
	restored(t, append(place, "--from", dir, "--move-from", old)...)
}

func TestMoveRefusesToLoseAnything(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	old := "file://" + dir + "/old"
	other := (&payouts{t: t}).serveLog(t.TempDir())
	client := dialFolder(t, dir+"/old")
	publish(t, client, seatsBuild("booth"))
	require.NoError(t, client.Close())
	backUp := func() { commandSays(t, 0, "", "backup", "run", "--log", old, "--to", dir+"/backup") }
	move := []string{"--from", dir + "/backup", "--dir", dir + "/new", "--move-from", old}

	commandSays(t, 0, "true", "log", "seal", "--log", old)
	commandSays(t, 1, "log is sealed", "log", "append", "--log", old, "refused")
	commandSays(t, 1, "log is sealed", "status", "--log", old)
	backUp()
	commandSays(t, 0, "false", "log", "unseal", "--log", old)
	restoreFails(t, 1, "is not sealed", move...)
	commandSays(t, 0, "", "log", "append", "--log", old, "late")
	commandSays(t, 0, "[0 -1]", "log", "seal", "--log", old)
	restoreFails(t, 1, "before the seal", move...)
	restoreFails(t, 1, "correct one of the addresses", append(move, "--move-from", other.address)...)
	restoreFails(t, 2, "restores the whole log", append(move, "--allow-holes")...)
	require.NoDirExists(t, dir+"/new")
	backUp()
	require.Equal(t, []waltz.ID{0, waltz.None}, restored(t, move...).Cuts)
	commandSays(t, 0, "booth: build", "service", "list", "--log", "file://"+dir+"/new")
}

func TestMoveKeepsTheHoldOfARestore(t *testing.T) {
	t.Parallel()
	p, log := restoredWithOpenTask(t)
	move := func() {
		dir := t.TempDir()
		moveLog(t, log.address, "--dir", dir)
		log = p.serveLog(dir)
	}
	move()
	db := sqliteFile(t)
	_, stop := p.start(log, db, service.Options{})
	awaitHold(t, db)
	stop()
	log.says(t, db, 0, "reaction", "release")
	move()
	require.NotContains(t, p.plan(log, db), "was restored")
	p.start(log, db, service.Options{})
	p.awaitCalls(2)
}

// The route has each of the six directions once. At each stop, an instance is forgotten with an open task
// and a timer that is due.
func TestServiceMovesInEveryDirection(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	p := &payouts{t: t, done: map[string]string{}}
	db := servers.PostgreSQL(t).NewDatabase(t)
	log := p.serveLog(t.TempDir())
	o := service.Options{RequestKeysFor: time.Hour}
	o.Schemes = []waltz.Scheme{pglog.Scheme}
	type dunned struct{ Bill int }
	bills := service.NewTable[int, billRow]("bills").PartitionBy(strconv.Itoa)
	timer := []service.Event{
		service.Apply("sent", func(w *service.Writes, b billRow) { bills.Put(w, 1, b) }, bills),
		service.At("dun", bills, "due", func(d *service.Decision, _ int, _ billRow) error { return d.Put(dunned{1}) }),
		service.Apply("dunned", func(w *service.Writes, d dunned) { bills.Delete(w, d.Bill) }, bills),
		service.Effect("remind", func(_ context.Context, key string, _ dunned) (any, error) {
			p.provide(key, "remind")
			return nil, nil
		}),
	}
	for i, place := range []string{"postgresql", "cluster", "folder", "cluster", "postgresql", "folder"} {
		held := o
		held.HoldReactions = true
		events := append(p.declare(log, db, &held), timer...)
		forgotten, err := service.Open(t.Context(), held, events...)
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- forgotten.Run(ctx) }()
		key := fmt.Sprint("invoice ", i)
		_, id := p.ask(forgotten, key, i)
		_, err = forgotten.Decide(ctx, "", func(d *service.Decision) error { return d.Put(billRow{time.Unix(int64(i+1), 0).UTC()}) })
		require.NoError(t, err)

		log = payoutLog{address: moveTo(t, log.address, place)}
		commandSays(t, 0, "dunned (bills)", "service", "list", "--log", log.address)
		require.ErrorIs(t, forgotten.Check(ctx), waltz.ErrSealed)
		_, err = forgotten.Decide(ctx, "", func(d *service.Decision) error { return d.Put(payoutAsked{}) })
		require.ErrorIs(t, err, waltz.ErrSealed)
		require.Equal(t, service.CodeUnavailable, forgotten.CodeOf(err))

		p.declare(log, db, &o)
		s, stop := p.run(o, events...)
		_, again := p.ask(s, key, i)
		require.Equal(t, id, again)
		p.awaitCalls(3 * (i + 1))
		require.Error(t, forgotten.Check(ctx))
		_, err = service.Open(ctx, held, events...)
		require.ErrorContains(t, err, "if the log has moved")
		cancel()
		<-ended
		require.NoError(t, s.CatchUp(t.Context()))
		stop()
		require.Len(t, p.done, 3*(i+1), place)
		require.Equal(t, 3*(i+1), p.calls, place)
	}
}

func TestTrimmedLogMovesWithItsArchive(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	dir := t.TempDir()
	restored(t, "--from", packedBackup(t, backup.Manifest{ClusterKey: "log"}, 5), "--adopt", "--dir", dir+"/first")
	database := servers.PostgreSQL(t).NewDatabase(t)
	move := func(old, archive string, place ...string) {
		commandSays(t, 0, "", "log", "seal", "--log", old)
		commandSays(t, 0, "", "backup", "run", "--log", old, "--to", archive)
		restored(t, append(place, "--from", archive, "--move-from", old, "--adopt")...)
	}
	move("file://"+dir+"/first?retention=1GiB&archive="+dir+"/a", dir+"/a", "--into", database)
	commandSays(t, 0, "", "cluster", "retention", "--log", database, "--retention", "1GiB", "--archive", dir+"/b")
	commandSays(t, 0, "local_start", "log", "hwm", "--log", database)
	move(database, dir+"/b", "--dir", dir+"/last")
	requirePackedRecords(t, dialFolder(t, dir+"/last"), 6, 6)
}

// moveTo moves a log to a new place, and returns its address.
func moveTo(t *testing.T, old, place string) string {
	dir := t.TempDir()
	switch place {
	case "folder":
		moveLog(t, old, "--dir", dir)
		return (&payouts{t: t}).serveLog(dir).address
	case "postgresql":
		address := servers.PostgreSQL(t).NewDatabase(t)
		moveLog(t, old, "--into", address)
		return address
	}
	storage := newMember(t, "storage", "run", "--name", "s1", "--dir", dir+"/s1")
	storage.start()
	moveLog(t, old, "--metadata", "file://"+dir+"/meta", "--storage", "s1="+storage.addr)
	server := newMember(t, "server", "run", "--metadata", "file://"+dir+"/meta")
	server.start()
	return "waltz://" + server.addr
}

func TestCaptureMovesAndItsOldProcessesDoNoHarm(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := newShop(t)
	old := (&payouts{t: t}).serveLog(t.TempDir()).address
	follow := func(log string, id, want int) (file string) {
		file = s.sinkFile(t, "moved", fmt.Sprintf("capture: moved, log: %q", log), totals)
		_, stopSink := serveWithPages(t, "sink", "run", file)
		defer stopSink()
		_, stopCapture := serveWithPages(t, "log", "capture", file)
		defer stopCapture()
		s.exec(t, fmt.Sprintf("INSERT INTO orders VALUES (%d, 1, 1)", id))
		s.shows(t, "moved", want)
		return file
	}
	forgotten := follow(old, 3, 31)
	moved := moveTo(t, old, "postgresql")
	follow(moved, 4, 32)
	for _, args := range [][]string{{"log", "capture", forgotten}, {"sink", "run", forgotten}} {
		ctx, cancel := context.WithTimeout(t.Context(), processGiveUp)
		var output lines
		err := run(ctx, args, strings.NewReader(""), &output, &output)
		cancel()
		require.ErrorContains(t, err, "log is sealed", output.String())
	}
	follow(moved, 5, 33)
	var version int
	require.NoError(t, sqldb.With(s.target, func(db *sql.DB) error {
		return db.QueryRowContext(t.Context(), "SELECT max(version) FROM waltz_high_water_marks").Scan(&version)
	}))
	require.Equal(t, 1, version)
}
