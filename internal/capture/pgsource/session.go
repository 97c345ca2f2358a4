package pgsource

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/pgaddress"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// session is what the role finds when it connects.
type session struct {
	Version   int
	Role      string
	Path      string // search_path
	Zone      string
	Settings  map[string]string
	Collation capture.Collation
	ReadOnly  bool     // the role's transactions are, unless it overrides that
	MayCreate bool     // a publication
	Logs      []string // the schemas that hold logs
}

// The names of the columns for locales differ between versions, so they are read from JSON.
const sessionSQL = `
SELECT json_build_object(
	'Version', current_setting('server_version_num')::int,
	'Role', current_user,
	'Path', s.defaults->>'search_path',
	'Zone', s.defaults->>'TimeZone',
	'Settings', s.defaults - 'search_path' - 'TimeZone' || jsonb_build_object('server_encoding', current_setting('server_encoding')),
	'Collation', json_build_object(
		'provider', CASE d.datlocprovider WHEN 'i' THEN 'icu' WHEN 'b' THEN 'builtin' ELSE 'libc' END,
		'locale', coalesce(j->>'datlocale', j->>'daticulocale', d.datcollate),
		'ctype', d.datctype,
		'rules', j->>'daticurules',
		'version', pg_database_collation_actual_version(d.oid)),
	'ReadOnly', current_setting('default_transaction_read_only')::bool,
	'Logs', ARRAY(` + pgaddress.LogSchemasQuery + `),
	'MayCreate', has_database_privilege(d.oid, 'CREATE'))
FROM pg_database d, to_jsonb(d) j,
	(SELECT jsonb_object_agg(name, reset_val) FROM pg_settings WHERE name IN ('search_path', 'TimeZone',
		'DateStyle', 'IntervalStyle', 'lc_numeric', 'lc_time', 'lc_monetary', 'bytea_output', 'extra_float_digits')) s (defaults)
WHERE d.datname = current_database()`

func (c *Conn) readSession(ctx context.Context) (s session, err error) {
	err = c.QueryRow(ctx, sessionSQL).Scan(&s)
	return s, err
}

func (s session) database() capture.Database {
	return capture.Database{Version: s.Version, SearchPath: searchPath(s.Path, s.Role), TimeZone: s.Zone, Collation: s.Collation, Settings: s.Settings}
}

var pathPattern = regexp.MustCompile(`"(?:[^"]|"")*"|[^\s,]+`)

// searchPath returns the schemas in a value of search_path. It keeps those that don't exist, because they may be created.
func searchPath(setting, role string) []string {
	schemas := []string{}
	for _, name := range pathPattern.FindAllString(setting, -1) {
		name = unquote(name)
		if name == "$user" {
			name = role
		}
		if name != "" && name != "pg_temp" && !slices.Contains(schemas, name) {
			schemas = append(schemas, name)
		}
	}
	return schemas
}

// unquote returns the name that an item in a setting's list means.
func unquote(item string) string {
	if quoted, is := strings.CutPrefix(item, `"`); is {
		return strings.ReplaceAll(strings.TrimSuffix(quoted, `"`), `""`, `"`)
	}
	return sqldialect.FoldPostgreSQL(item)
}
