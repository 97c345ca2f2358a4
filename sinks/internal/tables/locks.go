package tables

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// InUseError means that a change gave way to the transactions of others. It can be tried again.
type InUseError struct {
	Names []string // the tables and views that it has to lock
	By    string   // who uses them
}

func (e *InUseError) Error() string {
	return fmt.Sprintf("can't change %s while in use by %s", strings.Join(e.Names, ", "), e.By)
}

// blocked reports whether a statement did not get a lock: its time was over, it was in a deadlock, or
// [sqlviews.Briefly] has ended it.
func blocked(err error) bool {
	return errors.Is(err, sqlviews.ErrInUse) || isAny(err, code{-1, "55P03", 1205}, code{-1, "40P01", 1213}, code{sqlite: -1, mysql: 1317})
}

// refused reports whether the user lacks a privilege.
func refused(err error) bool {
	return isAny(err, denied, code{mysql: 1044}, code{mysql: 1143}, code{mysql: 1227})
}

func isAny(err error, codes ...code) bool {
	return slices.ContainsFunc(codes, func(c code) bool { return is(err, c) })
}

// briefly is [sqlviews.Briefly] for the database of the registry.
func (r *Registry) briefly(ctx context.Context, statements []string, guards ...sqlviews.Guard) error {
	return withDependents(sqlviews.Briefly(ctx, r.DB, r.Dialect, statements, guards...))
}

// withDependents names the objects that keep PostgreSQL from dropping a table.
func withDependents(err error) error {
	if e, is := errors.AsType[*pgconn.PgError](err); is && e.Code == "2BP01" {
		return sqlviews.Needed("another object", strings.ReplaceAll(e.Detail, "\n", ", "))
	}
	return err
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

// inUse turns the error of a statement that did not get its locks into an [*InUseError].
func (r *Registry) inUse(ctx context.Context, err error, names []string) error {
	if !blocked(err) {
		return err
	}
	for _, query := range holders[r.Dialect] {
		var all []string
		err := r.each(ctx, strings.Replace(query, "{names}", textList(names), 1), func(rows *sql.Rows) error {
			var id, user, client string
			err := rows.Scan(&id, &user, &client)
			about := strconv.Quote(strings.Trim("user "+user+", "+client, ", ")) // clients choose their names, so these may have control characters
			all = append(all, fmt.Sprintf("%s (%s)", id, about[1:len(about)-1]))
			return err
		})
		if err == nil && len(all) > 0 { // after an error, the user lacks the privilege for this query
			return &InUseError{names, strings.Join(all, ", ")}
		}
	}
	if r.Dialect == sqldialect.MySQL {
		return &InUseError{names, "another transaction (with the privilege PROCESS, this user could see whose)"}
	}
	return &InUseError{names, "another transaction"}
}
