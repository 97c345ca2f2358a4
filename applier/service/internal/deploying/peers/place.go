package peers

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// placesMax keeps the deploy metadata small. Running instances store their places again.
const placesMax = 16

// Locator finds the place of a database, which a dump does not copy.
type Locator struct {
	Open    func() (*sql.DB, error)
	Dialect sqldialect.Dialect
	Address string
	Suffix  string // of a version that is beside the service's database
	Machine string // the host name of the instance
}

// Locate returns two names for the place, which are the same for all versions. Neither lasts: a restart changes the
// name by its server, and a pooler the name by its address.
func (l Locator) Locate(ctx context.Context) ([]string, error) {
	query := []string{
		sqldialect.SQLite:     `SELECT '', file FROM pragma_database_list WHERE name = 'main'`,
		sqldialect.MySQL:      `SELECT concat_ws('/', @@hostname, @@port, @@datadir), database()`,
		sqldialect.PostgreSQL: `SELECT extract(epoch FROM pg_postmaster_start_time())::text, current_database()`,
	}[l.Dialect]

	db, err := l.Open()
	if err != nil {
		return nil, err
	}
	defer db.Close()
	var server, database string
	if err := db.QueryRowContext(ctx, query).Scan(&server, &database); err != nil {
		return nil, err
	}

	// In PostgreSQL, a version has a schema. Elsewhere, it has a database or a file of its own.
	if i := strings.LastIndex(database, l.Suffix); i >= 0 && l.Dialect != sqldialect.PostgreSQL {
		database = database[:i] + database[i+len(l.Suffix):]
	}

	name := func(by string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(by+" "+database))) }
	return []string{name("server " + server), name("address " + l.host())}, nil
}

// host adds the machine to a loopback address or a socket, which means another server on each machine.
func (l Locator) host() string {
	address, err := url.Parse(l.Address)
	if err != nil {
		return l.Machine
	}
	if name := address.Hostname(); name == "" || name == "localhost" || net.ParseIP(name).IsLoopback() {
		return l.Machine + " " + address.Host
	}
	return address.Host
}

// Vouch makes an instance with a site store where its database is, and follow a restart or a failover. Call it before
// [Member.Identify].
func (m *Member) Vouch(locate func(context.Context) ([]string, error)) { m.locate = locate }

// LackSite notes that the instance has no site, although its database has one. It reports whether that database is
// a copy: instances with a site have stored their places, and it is at none of them. Call it before [Member.Join].
func (m *Member) LackSite(instance string, places, stored []string) (isCopy bool) {
	isStored := func(place string) bool { return slices.Contains(stored, place) }
	isCopy = len(places) > 0 && len(stored) > 0 && !slices.ContainsFunc(places, isStored)
	m.stray = contract.Stray{Instance: instance, Copy: isCopy}
	return isCopy
}

// withPlaces puts all of some places last if one is new, so that the limit removes none of them.
func withPlaces(stored, places []string) []string {
	others := slices.DeleteFunc(slices.Clone(stored), func(place string) bool { return slices.Contains(places, place) })
	if len(others)+len(places) == len(stored) {
		return stored
	}
	all := append(others, places...)
	return all[max(0, len(all)-placesMax):]
}
