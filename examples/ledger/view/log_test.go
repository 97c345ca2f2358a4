package view_test

import (
	"context"
	"flag"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/memlog"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/examples/ledger/view"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

var servers dbtest.Servers

func TestMain(m *testing.M) {
	// The flag -rapid.checks of the command line comes later, and replaces this.
	if err := flag.Set("rapid.checks", strconv.Itoa(testrun.Size(25, 100, 100))); err != nil {
		panic(err)
	}
	os.Exit(servers.Run(m))
}

const partitions = 2

func newLog() *memlog.Log { return memlog.New("log", partitions) }

// transactions returns the transactions that the log has for these records.
func transactions(t testing.TB, records []waltz.Record[ledger.Entry]) (all []waltz.Transaction) {
	t.Helper()
	for _, r := range records {
		data, err := ledger.Codec{}.Encode(r.Value)
		require.NoError(t, err)
		all = append(all, waltz.Transaction{Header: r.Value.Kind.Of().Header, Key: r.Key, Data: data})
	}
	return all
}

// shown is a view with its own log.
type shown struct {
	view.View
	log *memlog.Log
}

// apply appends records of one partition as one batch, and waits until the view shows them.
func (s *shown) apply(t testing.TB, records ...waltz.Record[ledger.Entry]) {
	t.Helper()
	s.begin(t, records...)
	s.end(t, records...)
}

func (s *shown) begin(t testing.TB, records ...waltz.Record[ledger.Entry]) {
	t.Helper()
	if len(records) > 0 {
		last := records[len(records)-1]
		require.Equal(t, last.ID, s.log.Append(last.Partition, transactions(t, records)...))
	}
}

func (s *shown) end(t testing.TB, records ...waltz.Record[ledger.Entry]) {
	t.Helper()
	if len(records) > 0 {
		last := records[len(records)-1]
		require.NoError(t, s.WaitFor(t.Context(), last.Partition, last.ID))
	}
}

func (s *shown) read(t testing.TB, read func(context.Context, view.Snapshot)) {
	t.Helper()
	require.NoError(t, s.Snapshot(t.Context(), 0, "", func(ctx context.Context, snapshot view.Snapshot, _ txcontext.State) error {
		read(ctx, snapshot)
		return nil
	}))
}

func open(t testing.TB, address string) *shown {
	t.Helper()
	db, err := view.ParseDatabase(address)
	require.NoError(t, err)
	log := newLog()
	v, err := db.Open(t.Context(), log, applier.Options{})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- v.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		require.NoError(t, <-ended)
		require.NoError(t, v.Close())
	})
	return &shown{v, log}
}

func sqliteAddress(t testing.TB) string {
	return "sqlite://" + filepath.Join(t.TempDir(), "view.db")
}

// onEach runs a test on each database, all at the same time.
func onEach(t *testing.T, test func(t *testing.T, address func(testing.TB) string)) {
	t.Parallel()
	for name, address := range map[string]func(testing.TB) string{
		"sqlite":   sqliteAddress,
		"postgres": func(t testing.TB) string { return servers.PostgreSQL(t).NewDatabase(t) },
		"mariadb":  func(t testing.TB) string { return servers.MariaDB(t).NewDatabase(t) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, address)
		})
	}
}
