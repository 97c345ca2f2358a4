//go:build regions

package regions

import (
	"net"
	"strings"
	"sync/atomic"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// keys is the database of keys: a PostgreSQL primary in site a, and its synchronous standby in b.
type keys struct {
	*world
	pair     *dbtest.Pair
	database string
	url      string                // the same in all sites, like a name in DNS
	primary  atomic.Pointer[route] // where new connections to url go
}

func (w *world) startKeys() *keys {
	k := &keys{world: w, pair: dbtest.PostgreSQLPair(w.t)}
	k.database = k.pair.CreateDatabase(w.t)
	k.pair.ReplicateSynchronously(w.t)
	primary := k.pair.Primary()
	k.primary.Store(&route{to: "a", address: primary.Addr()})

	address := process.Address(dbtest.FreePort(w.t))
	k.url = strings.Replace(primary.URL(k.database), primary.Addr(), address, 1)
	w.net.listen(address, func(c net.Conn) route {
		r := *k.primary.Load()
		r.from = w.net.callerOf(c)
		return r
	})
	return k
}

// failOver follows the manual. Site a is cut off, so open connections to it stay silent.
func (k *keys) failOver() {
	require.NoError(k.t, k.pair.Primary().Kill())
	k.pair.Promote(k.t)
	k.primary.Store(&route{to: "b", address: k.pair.Primary().Addr()})
}

// awaitKeys waits until the primary has the keys of exactly so many people.
func (k *keys) awaitKeys(want int) {
	query := "SELECT name, 1 FROM waltz_personal_keys WHERE name LIKE '" + keytable.PersonRows + "%' AND content <> '" + keytable.Erased + "'"
	await(k.t, "the table of keys", func() error {
		found, err := numbers(k.pair.Primary().URL(k.database), query)
		if err != nil {
			return err
		}
		return unless(len(found) == want, "it has %d keys, want %d", len(found), want)
	})
}
