package peers

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"fmt"
	"net/url"
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// placesMax keeps the deploy metadata small. Running instances store their places again.
const placesMax = 16

// Locate returns two names for the place of a database, which a dump does not copy. Neither lasts: a restart changes
// the name by its server, and a pooler the name by its address.
func Locate(ctx context.Context, db *sql.DB, d sqldialect.Dialect, address string) ([]string, error) {
	query := []string{
		sqldialect.SQLite:     `SELECT '', file FROM pragma_database_list WHERE name = 'main'`,
		sqldialect.MySQL:      `SELECT concat_ws('/', @@hostname, @@port, @@datadir), database()`,
		sqldialect.PostgreSQL: `SELECT extract(epoch FROM pg_postmaster_start_time())::text, current_database()`,
	}[d]

	var server, database string
	if err := db.QueryRowContext(ctx, query).Scan(&server, &database); err != nil {
		return nil, err
	}

	// Without a host, all databases of one name count as the same.
	var host string
	if parsed, err := url.Parse(address); err == nil {
		host = parsed.Host
	}

	name := func(by string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(by+" "+database))) }
	return []string{name("server " + server), name("address " + host)}, nil
}

// Vouch makes an instance with a site store where its database is. Call it before [Member.Identify].
func (m *Member) Vouch(places []string) { m.places = places }

// LackSite notes that the instance has no site, although its database has one. It reports whether that database is
// a copy: instances with a site have stored their places, and it is at none of them. Call it before [Member.Join].
func (m *Member) LackSite(instance string, places, stored []string) (isCopy bool) {
	isStored := func(place string) bool { return slices.Contains(stored, place) }
	isCopy = len(places) > 0 && len(stored) > 0 && !slices.ContainsFunc(places, isStored)
	m.stray = contract.Stray{Instance: instance, Copy: isCopy}
	return isCopy
}

func withPlaces(stored, places []string) []string {
	all := xslices.AppendNew(slices.Clone(stored), places...)
	return all[max(0, len(all)-placesMax):]
}
