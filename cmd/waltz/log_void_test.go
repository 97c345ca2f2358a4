package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/fingerprint"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/waltz"
)

// putNote appends a note to partition 0.
func (log payoutLog) putNote(t *testing.T, text string, locks ...waltz.Lock) waltz.ID {
	tx := waltz.Transaction{Key: text, Locks: locks}
	require.NoError(t, note.Put(&tx, text))
	id, err := log.Append(t.Context(), 0, tx)
	require.NoError(t, err)
	return id
}

// applyNotes runs a view with handlers until it has all of partition 0.
func (log payoutLog) applyNotes(t *testing.T, db string) {
	require.NoError(t, sqldb.Exec(t.Context(), db, "CREATE TABLE IF NOT EXISTS notes (text varchar(100) NOT NULL)"))
	v, err := onSQLite(t, db, applier.FromClient(log.Client), applier.Options{Name: "notes"}, func(r waltz.Record[string]) any { return r.Value })
	require.NoError(t, err)
	defer func() { require.NoError(t, v.Close()) }()
	defer parallel.Start(t.Context(), func(ctx context.Context) { assert.NoError(t, v.Run(ctx)) })()

	end, err := log.HighWaterMark(t.Context(), 0)
	require.NoError(t, err)
	require.NoError(t, v.WaitFor(t.Context(), 0, end))
}

// void runs waltz log void, and returns its output.
func (log payoutLog) void(t *testing.T, wantCode int, p waltz.Partition, id waltz.ID, flags ...string) string {
	t.Helper()
	args := []string{"log", "void", "--log", log.address, "--partition", fmt.Sprint(p), "--id", fmt.Sprint(id), "--reason", "mistake", "--yes"}
	stdout, stderr, code := runHere(append(args, flags...))
	require.Equal(t, wantCode, code, stdout+stderr)
	return stdout + stderr
}

func TestAVoidNeedsAFlagIfLaterTransactionsHaveItsLocks(t *testing.T) {
	t.Parallel()
	log := (&payouts{t: t}).serveLog(t.TempDir())
	request := []waltz.Lock{waltz.LockName(txn.FingerprintLock).ID(0).Append(), fingerprint.RequestLock.ID(7).Append()}
	put := func(text string, account uint64) waltz.ID {
		return log.putNote(t, text, append([]waltz.Lock{waltz.LockName("account").ID(account).Append()}, request...)...)
	}
	paid := put("paid", 1)
	alone := put("paid by another", 2)
	put("sold", 1)
	last := put("sold again", 1)

	log.void(t, 0, 0, alone)
	refusal := log.void(t, 1, 0, paid)
	require.Regexp(t, `(?s)2 later transactions with one of its locks:\s+0:2, .*"sold".*0:3, .*add --keep-later`, refusal)

	log.void(t, 0, 0, last)
	require.Regexp(t, `"record":null,"later":\[{"transaction_id":2,.*"later_count":1}`, log.void(t, 1, 0, paid, "-o", "json"))
	require.Contains(t, log.void(t, 0, 0, paid, "--keep-later"), "transaction 0:0 is void")
	require.Contains(t, log.void(t, 0, 0, paid), "transaction 0:0 is void", "a repetition needs no flag")
}

func TestTheLocksThatAServiceAddsDoNotHoldUpAVoid(t *testing.T) {
	t.Parallel()
	type deposit struct{ Account string }
	type account struct{ Deposits int }
	p := &payouts{t: t}
	log := p.serveLog(t.TempDir())
	accounts := service.NewTable[string, account]("accounts").PartitionBy(func(string) string { return "all" })
	s, _ := p.run(service.Options{Name: "bank", Log: log.address, Database: databaseAt(sqliteFile(t))},
		service.Apply("deposited", func(w *service.Writes, d deposit) { accounts.Upsert(w, d.Account, func(a *account) { a.Deposits++ }) }, accounts))
	put := func(key, name string) (waltz.Partition, waltz.ID) {
		request := service.Request{Key: key, Method: "deposit", Body: "the same"}
		_, res, err := service.Do(t.Context(), s, request, func(*service.Decision) (deposit, error) { return deposit{name}, nil })
		require.NoError(t, err)
		return res.Partition, res.ID
	}
	partition, first := put("1", "ann")
	_, alone := put("2", "bob")
	put("3", "ann")

	require.Contains(t, log.void(t, 1, partition, first), "1 later transaction with")
	log.void(t, 0, partition, alone)
}

func TestARestoreAppendsTheVoidRecordsThatItsCutWouldLose(t *testing.T) {
	t.Parallel()
	p := &payouts{t: t}
	old := p.serveLog(t.TempDir())
	old.putNote(t, "right")
	wrong := old.putNote(t, "wrong")
	until := wholePartition(t, old.Client, 0)[wrong].Time.Format(time.RFC3339Nano)
	db := sqliteFile(t)
	old.applyNotes(t, db)
	old.void(t, 0, 0, old.putNote(t, "lost with its record"))
	old.void(t, 0, 0, wrong)
	ahead := sqliteFile(t)
	old.applyNotes(t, ahead)
	dir := filepath.Join(t.TempDir(), "restored")

	commandSays(t, 0, "transaction 0:1 stays void", "restore", "--from", backUpLog(t, old.Client), "--until", until, "--dir", dir)

	log := p.serveLog(dir)
	all := wholePartition(t, log.Client, 0)
	require.Len(t, all, 3)
	declared, valid := void.Parse(&all[2])
	require.True(t, valid && declared.Names(&all[wrong]))
	ancestors, err := log.Ancestors(t.Context())
	require.NoError(t, err)
	require.Equal(t, []waltz.ID{wrong, waltz.None}, ancestors[0].Cuts)
	require.Contains(t, log.says(t, ahead, 1, "view", "check"), "ahead")

	require.EqualValues(t, 3, log.putNote(t, "new"))
	log.applyNotes(t, db)
	require.Contains(t, log.says(t, db, 1, "status"), "has applied the transaction 0:1")
	require.Len(t, restored(t, "--from", backUpLog(t, log.Client), "--dir", dir+"-again").Cuts, 2)
}

// trimmedLog returns a log that has lost its first transactions.
func (p *payouts) trimmedLog() payoutLog {
	dir := p.t.TempDir()
	w, err := backup.OpenWriter(p.t.Context(), backup.Folder(dir), backup.Manifest{
		ClusterKey: "old", Partitions: 2, Retention: &metadata.Retention{Discard: true, Bytes: 1 << 30}, Begin: []backup.End{{Last: 5}, {Last: txn.None}},
	})
	require.NoError(p.t, err)
	now := txn.TimestampOf(time.Now())
	require.NoError(p.t, w.Add(record.Append(nil, &record.Record{ID: 6, Stamp: 9, Time: now}, nil)))
	w.Reach(&backup.RecoveryPoint{Low: w.Last(), Mark: w.Last(), High: w.Last(), Time: now})
	require.NoError(p.t, w.Flush(p.t.Context()))
	return p.restore(dir)
}

func TestRepairedIsOnlyForAViewThatCantBeVerified(t *testing.T) {
	t.Parallel()
	p := &payouts{t: t}
	log, db := p.serveLog(t.TempDir()), sqliteFile(t)
	wrong := log.putNote(t, "wrong")
	log.applyNotes(t, db)
	log.void(t, 0, 0, wrong)
	log.applyNotes(t, db)
	repaired := strings.Fields("dead discard --partition 0 --id 0 --reason repaired --repaired")

	commandSays(t, 1, "add --log", append(repaired, "--db", db)...)
	require.Contains(t, log.says(t, db, 1, repaired...), "the log has all its transactions: verify view notes")

	trimmed := p.trimmedLog()
	require.Contains(t, trimmed.says(t, db, 1, repaired...), "correct --log")
	require.NoError(t, sqldb.Exec(t.Context(), db, "UPDATE waltz_high_water_marks SET log_id = '"+trimmed.LogID()+"'"))
	trimmed.says(t, db, 0, repaired...)
	require.Contains(t, trimmed.says(t, db, 1, repaired...), "has no alarm")
}

func TestTailMarksAndAnnouncesVoidTransactions(t *testing.T) {
	t.Parallel()
	log := (&payouts{t: t}).serveLog(t.TempDir())
	log.void(t, 0, 0, log.putNote(t, "wrong"))
	log.putNote(t, "right")
	tail := []string{"log", "tail", "--log", log.address, "--from", "0", "--count", "2", "--kind", fmt.Sprint(note.Header), "--timeout", "2m"}

	for want, flags := range map[string][]string{
		`VOID "wrong"\n.*Z  "right"`:                {},
		`VOID \(7 bytes\)\n.*Z  \(7 bytes\)`:        {"--headers-only"},
		`"void":true,"void_reason":"mistake"},\n.*`: {"--output", "json"},
	} {
		stdout, stderr, code := runHere(append(tail, flags...))
		require.Zero(t, code, stderr)
		require.Regexp(t, want, stdout)
		require.Contains(t, stderr, `transaction 0:0 is void: "mistake"`)
	}
}
