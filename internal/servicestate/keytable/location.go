package keytable

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/url"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// location tells a table from its copies, which have the same rows. It has two names, because neither lasts: a
// restart or a failover changes the server, and a pooler or a second host name changes the address. A table
// is taken for a copy only if both names are new.
type location struct {
	byServer, byAddress string // the names of two rows
	server              string // in PostgreSQL: the start of the server and the database's OID, as in identity.Facts
	logs                int    // that the database has
}

func (t Table) locate(ctx context.Context) (at location, _ error) {
	query := []string{
		sqldialect.SQLite: `SELECT '', file, 0 FROM pragma_database_list WHERE name = 'main'`,
		sqldialect.MySQL:  `SELECT concat_ws('/', @@hostname, @@port, @@datadir), database(), 0`,
		sqldialect.PostgreSQL: `SELECT (extract(epoch FROM pg_postmaster_start_time()) * 1000000)::bigint || '/' || d.oid || '/',
			datname || '.' || relnamespace::regnamespace::text, (SELECT count(DISTINCT pronamespace) FROM pg_proc WHERE proname = 'require_log')
			FROM pg_database d, pg_class c WHERE datname = current_database() AND c.oid = 'waltz_personal_keys'::regclass`,
	}[t.Dialect]

	var database string
	if err := t.DB.QueryRowContext(ctx, query).Scan(&at.server, &database, &at.logs); err != nil {
		return at, Unavailable(err)
	}

	// Without a host, all databases of one name count as the same. That can only delay an erasure.
	var host string
	if address, err := url.Parse(t.Address); err == nil {
		host = address.Host
	}

	at.byServer = fmt.Sprintf("%s%.16x", ownerRows, sha256.Sum256([]byte("server "+at.server+" "+database)))
	at.byAddress = fmt.Sprintf("%s%.16x", ownerRows, sha256.Sum256([]byte("address "+host+" "+database)))
	return at, nil
}
