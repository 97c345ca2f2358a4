package compat

import (
	"net/http"
	"os"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/waltz"
)

// imported has fields of the result of waltz log import.
type imported struct {
	ID                string
	Appended, Skipped int
}

// importRows imports a file into partition 1, without an ID.
func (f *fixture) importRows(rows string) imported {
	f.t.Helper()
	file := f.path("rows.csv")
	require.NoError(f.t, os.WriteFile(file, []byte(rows), 0o600))
	return decode[imported](f.t, f.waltz("log", "import", "--log", f.log, "--partition", "1", "-o", "json", file))
}

// appendNamed appends a request with a request_id to partition 0, through a gateway.
func (f *fixture) appendNamed() {
	f.t.Helper()
	address := dbtest.FreeAddress(f.t)
	server := start(f.t, f.runs.waltz(f.t), "gateway", "--log", f.log, "--http-listen", address, "--timeout", "1m")
	server.serves(f.t, "http://"+address+"/v1/openapi.json")

	gateway := &instance{daemon: server, t: f.t, address: address}
	gateway.post(http.StatusOK, "/v1/partitions/0/transactions", "", `{"kind":"paid","data":{"n":1},"request_id":"payment-1"}`)
	gateway.Kill()
}

// firstLocks returns the hashes of the locks of the first transaction in partition 0.
func (f *fixture) firstLocks() []uint64 {
	f.t.Helper()
	ctx := patient(f.t)
	client, err := waltz.Dial(ctx, f.log, waltz.Options{})
	require.NoError(f.t, err)
	defer client.Close()

	found, err := client.Fetch(ctx, 0, []waltz.ID{0})
	require.NoError(f.t, err)
	return found[0].LockHashes()
}

const twoRows = "n,name\n1,Ann\n2,Bob\n"

// A log has a named request, and an import of two rows.
func writeAppends(f *fixture) {
	f.serveLog()
	f.appendNamed()
	f.note("import", f.importRows(twoRows).ID)
}

func openAppends(f *fixture) {
	f.serveLog()
	require.Equal(f.t, imported{ID: noted[string](f, "import"), Appended: 1, Skipped: 2}, f.importRows(twoRows+"3,Cleo\n"))

	// A log recognizes a repeat by its locks, and only for a day. So the locks are compared with those in a new log.
	stored := f.firstLocks()
	require.Len(f.t, stored, 2)
	f.serveFolder(f.path("new"))
	f.appendNamed()
	require.Equal(f.t, stored, f.firstLocks())
}
