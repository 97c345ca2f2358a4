package pgaddress

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/url"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// OwnSession reports whether a connection has a session to itself, so that its settings last and reach no
// other client. config is that of the connection, which must be outside of a transaction.
//
// Poolers and some proxies make up the process ID. But a proxy starts the session with the client's application_name,
// and starts another one for the next client although the first is idle. A pooler in session mode gets false,
// because no client can tell it from a busy one in transaction mode.
func OwnSession(ctx context.Context, conn *pgconn.PgConn, config *pgconn.Config) (bool, error) {
	const query = `SELECT pg_catalog.pg_backend_pid() = %d; SELECT extract(epoch FROM pg_catalog.clock_timestamp())`
	found, err := values(ctx, conn, fmt.Sprintf(query, conn.PID()))
	if err != nil || found[0] == "t" {
		return err == nil, err
	}

	name := config.RuntimeParams["application_name"]
	if fresh, err := startsSession(ctx, config, name, found[1]); !fresh {
		return false, err
	}

	// A busy pooler starts a new session, too, and may give its sessions that name itself. But it can't guess this one.
	return startsSession(ctx, config, "waltz-"+rand.Text(), found[1])
}

// startsSession reports whether a new connection gets a session that has started with its application name, after a time.
func startsSession(ctx context.Context, config *pgconn.Config, name, after string) (bool, error) {
	config = config.Copy()
	config.AfterConnect = nil
	if name != "" {
		config.RuntimeParams["application_name"] = name
	}
	next, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return false, err
	}

	const fresh = `SELECT EXISTS (SELECT FROM pg_catalog.pg_settings, pg_catalog.pg_stat_get_activity(pg_catalog.pg_backend_pid())
		WHERE name = 'application_name' AND source = 'client' AND setting <> '' AND setting = %s::name::text AND extract(epoch FROM backend_start) > %s)`
	quote := sqldialect.PostgreSQL.QuoteText
	found, err := values(ctx, next, fmt.Sprintf(fresh, quote(name), quote(after)))
	_ = next.Close(ctx) // the answer is valid anyway
	return err == nil && found[0] == "t", err
}

// CheckSchema returns an error if tables would be in another schema than [Address.Schema]. The
// server skips a schema that does not exist, and a pooler may drop the setting.
func CheckSchema(ctx context.Context, conn *pgconn.PgConn, schema string) error {
	if schema == "" {
		return nil
	}
	found, err := values(ctx, conn, "SELECT current_schema(); SELECT session_user")
	if err != nil || found[0] == schema {
		return err
	}
	return fmt.Errorf("the address names the schema %q, but the connection has %q: create the schema, grant USAGE on it, and if that is done, run: ALTER ROLE %s SET search_path = %s;",
		schema, found[0], pgx.Identifier{found[1]}.Sanitize(), pgx.Identifier{schema}.Sanitize())
}

// Use says which schemas of a search path matter.
type Use int

// The uses.
const (
	Creates Use = iota // tables are created and dropped in the first schema
	Reads              // tables are looked up in all schemas
)

// CheckPath returns an error if a new connection has other schemas than the search path that was sent at
// its start. If a proxy drops the path, the role's own one may still do.
func CheckPath(ctx context.Context, conn *pgconn.PgConn, sent map[string]string, use Use) error {
	path := sentPath(sent)
	if path == "" {
		return nil
	}
	schemas := "SELECT pg_catalog.array_to_string(pg_catalog.current_schemas(false), ', ');"
	if use == Creates {
		schemas = "SELECT current_schema();"
	}
	try := "SELECT session_user FROM pg_catalog.set_config('search_path', " + sqldialect.PostgreSQL.QuoteText(path) + ", true);"
	found, err := values(ctx, conn, schemas+try+schemas)
	if err != nil || strings.HasPrefix(found[0]+", ", found[2]+", ") {
		return err
	}
	return fmt.Errorf("the address has the search path %s, but the connection has %q, because a pooler or proxy has dropped it. "+
		"If your tables are in %[2]q, remove the search path from the address: then all stays as it is. "+
		"Otherwise create the schema, and run ALTER ROLE %[3]s SET search_path = %[1]s; for a role that only Waltz uses", path, found[0], pgx.Identifier{found[1]}.Sanitize())
}

var (
	pathOption = regexp.MustCompile(`(?i)(?:^|\s)(?:-c\s*|--)search[_-]path=((?:\\.|\S)*)`)
	escaped    = regexp.MustCompile(`\\(.)`)
)

// sentPath returns the search path that the server takes from the parameters of a start, or "".
func sentPath(sent map[string]string) (path string) {
	for _, option := range pathOption.FindAllStringSubmatch(sent["options"], -1) {
		path = escaped.ReplaceAllString(option[1], "$1")
	}
	for name, value := range sent {
		if strings.EqualFold(name, "search_path") {
			path = value
		}
	}
	return path
}

// SetSchema makes an address name one schema. It also uses the parameter options, which more proxies pass on.
func SetSchema(u *url.URL, schema string) {
	q := u.Query()
	q.Del("schema")
	q.Del("currentSchema")
	path := pgx.Identifier{schema}.Sanitize()
	q.Set("search_path", path)
	option := " -csearch_path=" + strings.NewReplacer(`\`, `\\`, " ", `\ `).Replace(path)
	q.Set("options", strings.TrimSpace(q.Get("options")+option))
	u.RawQuery = strings.ReplaceAll(q.Encode(), "+", "%20")
}

// values runs queries in one transaction. Each must return one value.
func values(ctx context.Context, conn *pgconn.PgConn, queries string) (all []string, err error) {
	results, err := conn.Exec(ctx, queries).ReadAll()
	for _, result := range results {
		for _, row := range result.Rows {
			all = append(all, string(row[0]))
		}
	}
	return all, err
}
