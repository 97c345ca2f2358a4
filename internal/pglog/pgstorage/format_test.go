package pgstorage

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/pglog/pgmeta"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/metadata"
)

// format1 is a dump of a log's whole schema. It must never change after its release.
const format1 = "testdata/v1/log.sql"

var writeFixture = flag.Bool("write-fixture", false, "write the dump of a format that is not released yet")

func TestFormat1OpensWhole(t *testing.T) {
	if *writeFixture {
		writeFormat1(t)
	}
	dump, err := os.ReadFile(format1)
	require.NoError(t, err)
	address := servers.PostgreSQL(t).NewDatabase(t)
	connect(t, address).exec(string(dump))
	s := process(t, address)
	s.db.Pin("fixture")

	store := pgmeta.New(s.db)
	defer store.Close()
	cluster, err := metadata.LoadCluster(t.Context(), store)
	require.NoError(t, err)
	require.Equal(t, metadata.Cluster{FormatVersion: 1, Key: "fixture", Name: "seats", Partitions: 2}, cluster)
	state, version, err := metadata.LoadPartition(t.Context(), store, 1)
	require.NoError(t, err)
	require.Equal(t, []string{Name}, state.Target)
	_, err = metadata.SavePartition(t.Context(), store, 1, state, version)
	require.NoError(t, err)

	promise, err := s.Open(t.Context(), session.Open{Session: 8, After: 7})
	require.NoError(t, err)
	stamps := session.Map{{Stamp: 3}, {Stamp: 7, First: 4}}
	require.Equal(t, session.Promise{Replica: promise.Replica, Promised: 8, Installed: 7, Last: 6, Committed: 3, Start: 2, Map: stamps}, promise)
	written := owner{next: session.Append{Session: 3, PrevID: 1}}
	want := written.message(2, 3).Records
	written.next.Session = 7
	want = slices.Concat(want, written.message(8000, 0, 6).Records)
	got, err := s.Read(t.Context(), 0, 2, 6, 1<<20)
	require.NoError(t, err)
	require.Equal(t, want, got)
	got, err = s.ReadWithoutData(t.Context(), 0, 2, 6, 1<<20)
	require.NoError(t, err)
	require.Len(t, got, 5*record.HeaderSize)
	id, err := s.At(t.Context(), 0, 55)
	require.NoError(t, err)
	require.EqualValues(t, 6, id)
	id, err = s.Suffix(t.Context(), 0, 1000)
	require.NoError(t, err)
	require.EqualValues(t, 4, id)

	db := connect(t, address)
	require.Equal(t, 1, db.number("SELECT (is_log('fixture') AND has_transaction(0, 0, 3) AND has_transaction(0, 6, 7))::int"))
	require.Equal(t, 0, db.number("SELECT (is_log('other') OR has_transaction(0, 4, 3) OR has_transaction(0, 7, 7) OR has_transaction(1, 0, 3))::int"))
	db.await(1, "SELECT min(first_id) FROM frames")
	for p := range txn.Partition(2) {
		own(t, s, p, 9).append(1)
	}
}

func writeFormat1(t *testing.T) {
	address := servers.PostgreSQL(t).NewDatabase(t)
	s := process(t, address)
	store := pgmeta.New(s.db)
	defer store.Close()
	_, err := store.Set(t.Context(), "cluster", []byte(`{"format_version":1,"key":"fixture","name":"seats","partitions":2}`), metadata.Absent)
	require.NoError(t, err)
	for p := range txn.Partition(2) {
		_, err := metadata.SavePartition(t.Context(), store, p, metadata.PartitionState{Target: []string{Name}}, metadata.Absent)
		require.NoError(t, err)
	}
	o := own(t, s, 0, 3)
	o.append(0)
	o.append(1, 2, 3)
	o = own(t, s, 0, 7)
	o.append(8000, 0, 6)
	require.NoError(t, s.Close()) // so a trimmed row stays
	require.NoError(t, s.Trim(t.Context(), session.Trim{Session: 7, Replica: o.next.Replica, Start: 2, Stamp: 3}))

	program := filepath.Join(filepath.Dir(dbtest.Pgbench(t)), "pg_dump")
	dump, err := exec.Command(program, "--inserts", "--no-owner", "--schema=waltz_log", address).Output()
	require.NoError(t, err)
	noise := regexp.MustCompile(`(?m)^(--.*|\\.*)?\n`) // comments, commands of psql and empty lines
	require.NoError(t, os.WriteFile(format1, noise.ReplaceAll(dump, nil), 0o644))
}
