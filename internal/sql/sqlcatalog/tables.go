package sqlcatalog

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// The names of tables in this file must have no quotes.

// cascading lists a table together with each table whose deletes change its rows, by a foreign key with
// CASCADE, SET NULL or SET DEFAULT.
var cascading = byDialect{
	`SELECT '%[1]s', "table" FROM pragma_foreign_key_list('%[1]s') WHERE on_delete NOT IN ('NO ACTION', 'RESTRICT')`,
	`SELECT '%[1]s', relname::text FROM pg_constraint JOIN pg_class ON pg_class.oid = confrelid
	 WHERE conrelid = to_regclass('%[1]s') AND confdeltype NOT IN ('a', 'r')`,
	`SELECT '%[1]s', referenced_table_name FROM information_schema.referential_constraints
	 WHERE constraint_schema = database() AND table_name = '%[1]s' AND delete_rule NOT IN ('NO ACTION', 'RESTRICT')`,
}

// Cascades calls found for each foreign key by which a delete in a parent changes the rows of one of some tables.
func (c Catalog) Cascades(ctx context.Context, tables []string, found func(child, parent string)) error {
	queries := xslices.Map(tables, func(table string) string { return fmt.Sprintf(cascading[c.dialect], table) })
	var key [2]string
	return sqltable.Each(ctx, c.conn, strings.Join(queries, " UNION ALL "), nil, []any{&key[0], &key[1]}, func() { found(key[0], key[1]) })
}

// ChangedBy returns the tables whose deletes or updates change the rows of a table, by the action of a foreign key.
func (c Catalog) ChangedBy(ctx context.Context, table string) ([]string, error) {
	return c.values(ctx, byDialect{
		sqldialect.SQLite: `SELECT "table" FROM pragma_foreign_key_list(?) WHERE on_delete NOT IN ('NO ACTION', 'RESTRICT') OR on_update NOT IN ('NO ACTION', 'RESTRICT')`,
		sqldialect.PostgreSQL: `SELECT confrelid::regclass::text FROM pg_constraint WHERE conrelid = to_regclass(quote_ident($1)) AND contype = 'f'
			AND (confdeltype NOT IN ('a', 'r') OR confupdtype NOT IN ('a', 'r'))`,
		sqldialect.MySQL: `SELECT referenced_table_name FROM information_schema.referential_constraints WHERE constraint_schema = database() AND table_name = ?
			AND (delete_rule NOT IN ('NO ACTION', 'RESTRICT') OR update_rule NOT IN ('NO ACTION', 'RESTRICT'))`,
	}[c.dialect], table)
}

// unsafeTable returns a row if a table is not crash-safe: what it is, and what changes that.
var unsafeTable = byDialect{
	sqldialect.PostgreSQL: `SELECT 'UNLOGGED', 'SET LOGGED' FROM pg_class WHERE oid = to_regclass('%s') AND relpersistence = 'u'`,
	sqldialect.MySQL: `SELECT engine, 'ENGINE=InnoDB' FROM information_schema.tables
	 WHERE table_schema = database() AND table_name = '%s' AND engine <> 'InnoDB'`,
}

// CrashUnsafe returns why a table is not crash-safe, and the clause of ALTER TABLE that helps. Both are "" for a safe table.
func (c Catalog) CrashUnsafe(ctx context.Context, table string) (kind, remedy string, err error) {
	if c.dialect != sqldialect.SQLite {
		err = sqltable.Each(ctx, c.conn, fmt.Sprintf(unsafeTable[c.dialect], table), nil, []any{&kind, &remedy}, nil)
	}
	return kind, remedy, err
}

// mayDrop asks whether the user may drop a table. MySQL does not list rights that come from a role.
var mayDrop = byDialect{
	sqldialect.PostgreSQL: `SELECT pg_has_role(c.relowner, 'USAGE') OR pg_has_role(n.nspowner, 'USAGE')
	 FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = c.relnamespace WHERE c.oid = to_regclass('%s')`,
	sqldialect.MySQL: `SELECT count(*) > 0 FROM (
	 SELECT grantee, privilege_type FROM information_schema.user_privileges
	 UNION ALL SELECT grantee, privilege_type FROM information_schema.schema_privileges WHERE database() LIKE table_schema
	 UNION ALL SELECT grantee, privilege_type FROM information_schema.table_privileges WHERE table_schema = database() AND table_name = '%s'
	 ) AS rights WHERE privilege_type = 'DROP' AND replace(grantee, '''', '') = current_user()`,
}

// MayDrop reports whether the user may drop a table. It is not for SQLite.
func (c Catalog) MayDrop(ctx context.Context, table string) (may bool, err error) {
	err = sqltable.Each(ctx, c.conn, fmt.Sprintf(mayDrop[c.dialect], table), nil, []any{&may}, nil)
	return may, err
}

// holders lists the sessions that use some tables or views, the oldest first: their ID, user and client.
// MySQL shows locks only to some users, and MariaDB only with a plugin. So the later queries guess.
var holders = [3][]string{
	sqldialect.PostgreSQL: {`SELECT 'process ' || a.pid, coalesce(a.usename, ''), concat_ws(' ', nullif(a.application_name, ''), host(a.client_addr))
	 FROM pg_stat_activity AS a WHERE a.datname = current_database() AND a.pid IN (SELECT pid FROM pg_locks WHERE granted
	 AND relation IN (SELECT to_regclass(quote_ident(name)) FROM unnest(ARRAY[{names}]) AS name)) ORDER BY a.xact_start LIMIT 3`},
	sqldialect.MySQL: {
		`SELECT concat('connection ', t.processlist_id), t.processlist_user, t.processlist_host FROM performance_schema.threads AS t
		 WHERE t.thread_id IN (SELECT owner_thread_id FROM performance_schema.metadata_locks WHERE lock_status = 'GRANTED'
		 AND object_schema = database() AND object_name IN ({names})) ORDER BY t.processlist_time DESC LIMIT 3`,
		`SELECT concat('probably connection ', p.id), p.user, p.host FROM information_schema.innodb_trx AS t
		 JOIN information_schema.processlist AS p ON p.id = t.trx_mysql_thread_id ORDER BY p.db = database() DESC, t.trx_started LIMIT 3`,
		`SELECT concat('perhaps connection ', id), user, host FROM information_schema.processlist
		 WHERE db = database() AND id <> connection_id() AND (command <> 'Sleep' OR time > 0) ORDER BY command = 'Sleep', time DESC LIMIT 3`,
	},
}

// LockHolders describes up to three sessions that use some tables or views, as far as the user may see them.
func (c Catalog) LockHolders(ctx context.Context, names []string) []string {
	return c.sessions(ctx, holders[c.dialect], names)
}

// blockers is like holders, for the sessions that keep a writer waiting, and don't wait themselves. A writer pauses
// between its attempts, so an old lock counts even without a waiter. PostgreSQL may hide the age of another user's.
var blockers = [3][]string{
	sqldialect.PostgreSQL: {`WITH locks AS (SELECT pid, mode FROM pg_locks
	 WHERE relation IN (SELECT to_regclass(quote_ident(name)) FROM unnest(ARRAY[{names}]) AS name))
	 SELECT 'process ' || a.pid, coalesce(a.usename, ''), concat_ws(' ', nullif(a.application_name, ''), host(a.client_addr))
	 FROM pg_stat_activity AS a WHERE a.datname = current_database() AND coalesce(a.xact_start < now() - interval '5 s', true)
	 AND (a.application_name NOT LIKE 'waltz%' OR a.state_change < now() - interval '5 s' AND a.state <> 'active')
	 AND a.pid IN (SELECT pid FROM locks WHERE mode NOT IN ('AccessShareLock', 'ShareUpdateExclusiveLock', 'SIReadLock')
	 UNION SELECT unnest(pg_blocking_pids(pid)) FROM locks) AND pg_blocking_pids(a.pid) = '{}' ORDER BY a.xact_start LIMIT 3`},
	sqldialect.MySQL: {`SELECT concat('probably connection ', p.id), p.user, p.host FROM information_schema.innodb_trx AS t
	 JOIN information_schema.processlist AS p ON p.id = t.trx_mysql_thread_id
	 WHERE p.db = database() AND t.trx_rows_locked > 0 AND t.trx_state <> 'LOCK WAIT' AND p.time >= 5 ORDER BY t.trx_started LIMIT 3`},
}

// Blockers is like [Catalog.LockHolders], but leaves out readers that hold up nobody, and Waltz's running batches.
func (c Catalog) Blockers(ctx context.Context, tables []string) []string {
	return c.sessions(ctx, blockers[c.dialect], tables)
}

func (c Catalog) sessions(ctx context.Context, queries, names []string) (sessions []string) {
	for _, query := range queries {
		rows, err := c.strings(ctx, 3, strings.Replace(query, "{names}", xslices.Join(names, ", ", c.dialect.QuoteText), 1))
		if err != nil || len(rows) == 0 { // after an error, the user lacks the privilege for this query
			continue
		}
		for _, row := range rows {
			about := strconv.Quote(strings.Trim("user "+row[1]+", "+row[2], ", ")) // clients choose their names, so these may have control characters
			sessions = append(sessions, fmt.Sprintf("%s (%s)", row[0], about[1:len(about)-1]))
		}
		break
	}
	return sessions
}

// CopiedColumns returns the names of the columns that must be written to a table's copy. Users may have
// added some. Only PostgreSQL turns a generated column into an ordinary one.
func (c Catalog) CopiedColumns(ctx context.Context, table string) ([]string, error) {
	query := byDialect{
		sqldialect.PostgreSQL: "SELECT attname::text FROM pg_attribute WHERE attrelid = quote_ident($1)::regclass AND attnum > 0 AND NOT attisdropped ORDER BY attnum",
		sqldialect.MySQL: `SELECT column_name FROM information_schema.columns WHERE table_schema = database() AND table_name = ?
		 AND coalesce(generation_expression, '') = '' ORDER BY ordinal_position`,
		sqldialect.SQLite: "SELECT name FROM pragma_table_info(?) ORDER BY cid",
	}[c.dialect]
	rows, err := sqltable.Strings(ctx, c.conn, 1, query, table)
	return slices.Concat(rows...), err
}
