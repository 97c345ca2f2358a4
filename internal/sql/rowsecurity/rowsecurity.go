// Package rowsecurity keeps a service from taking a row that PostgreSQL hides for a missing one.
//
// A guard is a statement that is sent just before another, in the same transaction and round trip. If the policies of
// a table may hide a row, it sets row_security to off for that transaction. The server then refuses the other
// statement instead of filtering it. Setting that always would also refuse the policies that hide nothing.
package rowsecurity

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Remedy says how to let a service see all rows.
const Remedy = "as the table's owner, run CREATE POLICY waltz ON table TO user USING (true), and exempt the user from restrictive policies"

// RemedyFor is [Remedy] with the quoted names of a table and a user.
func RemedyFor(table, user string) string {
	return strings.Replace(Remedy, "ON table TO user", "ON "+table+" TO "+user, 1)
}

const (
	refuse  = `set_config('row_security', 'off', true)`
	applies = `EXISTS (SELECT FROM unnest(polroles) AS r WHERE r = 0 OR pg_has_role(r, 'USAGE'))`

	// decidable says that a policy shows all rows if it shows a row of nulls: it reads no column, or it
	// has only operators and functions that pass a null on.
	decidable = `polqual::text !~ '[{]VAR ' OR polqual::text !~ '[{](?!(BOOLEXPR|OPEXPR|FUNCEXPR|VAR|CONST|RELABELTYPE|COERCEVIAIO|SQLVALUEFUNCTION) )'
		AND NOT EXISTS (SELECT FROM regexp_matches(polqual::text, 'funcid ([0-9]+)', 'g') AS m, pg_proc f WHERE f.oid = m[1]::oid AND NOT proisstrict AND pronargs > 0)`

	// exemption is a test of the user that stands first or last in a policy's outermost OR. Then the rest does not matter.
	userTest  = `([(](?:CURRENT|SESSION)_USER = (?:'[^']*'::name|ANY [(]ARRAY.(?:'[^']*'::name(?:, )?)+.[)])[)])`
	exemption = `coalesce(substring(pg_get_expr(polqual, polrelid), $r$^[(]` + userTest + ` OR $r$),
		substring(pg_get_expr(polqual, polrelid), $r$ OR ` + userTest + `[)]$$r$), 'false')`
	// unchanged excludes a policy that was dropped or altered after the snapshot began. The server no longer uses it.
	unchanged = `age(xmax) > age(pg_snapshot_xmin(pg_current_snapshot())::xid)`

	// evaluate combines the policies as the server does, and tries them on a row of nulls.
	evaluate = `SELECT query_to_xml(format($q$SELECT ` + refuse + ` FROM (SELECT) AS waltz_one LEFT JOIN {table} ON false WHERE ((%s) AND %s) IS NOT TRUE$q$,
		coalesce(string_agg(shows, ' OR ') FILTER (WHERE polpermissive), 'false'),
		coalesce(string_agg(shows, ' AND ') FILTER (WHERE NOT polpermissive), 'true')), false, false, '')
		FROM (SELECT polpermissive, CASE WHEN (` + decidable + `) AND ` + unchanged + ` THEN pg_get_expr(polqual, polrelid)
		WHEN ` + unchanged + ` THEN ` + exemption + ` ELSE 'false' END AS shows
		FROM pg_policy WHERE polrelid = '{table}'::regclass AND polcmd IN ('*', '{command}') AND polqual IS NOT NULL AND ` + applies + `) AS p`

	// strict names the table in a FROM, so that it waits for a change in progress, and holds off later ones.
	// query_to_xml runs a text, which is not even parsed for a table without row security.
	strict = `SELECT query_to_xml($e$` + evaluate + `$e$, false, false, '')
		FROM (SELECT) AS waltz_one LEFT JOIN {table} ON false WHERE row_security_active('{table}'::regclass)`

	lenient = `SELECT ` + refuse + ` FROM to_regclass(quote_ident(%s)) AS t
		WHERE row_security_active(t) AND NOT EXISTS (SELECT FROM pg_policy WHERE polrelid = t AND ` + applies + `)`
)

// Guards has the guards of some tables. Its methods may be called concurrently.
type Guards struct {
	byTable map[string]map[string]string // and by command

	byStatement sync.Map // a []string for each of the first statements, which usually come again and again
	cachedBytes atomic.Int64
}

const cachedBytesMax = 1 << 20

// New returns the guards of a service. The tables that Waltz keeps must exist, and have plain names. The
// application's own SQL may rely on policies, so its tables are refused only if no policy applies at all.
func New(kept []string, own map[string]bool) *Guards {
	g := map[string]map[string]string{}
	for table := range own {
		g[table] = map[string]string{"select": fmt.Sprintf(lenient, sqldialect.PostgreSQL.QuoteText(table))}
	}
	for _, table := range kept {
		g[table] = map[string]string{}
		for command, letter := range map[string]string{"select": "r", "update": "w", "delete": "d"} {
			g[table][command] = strings.NewReplacer("{table}", sqldialect.PostgreSQL.Quote(table), "{command}", letter).Replace(strict)
		}
	}
	return &Guards{byTable: g}
}

// Append appends the guards that a statement needs, unless the list has them already. g may be nil.
func (g *Guards) Append(to []string, statement string) []string {
	if g == nil {
		return to
	}

	needed, cached := g.byStatement.Load(statement)
	if !cached {
		needed = g.find(statement)
		if g.cachedBytes.Add(int64(len(statement))) <= cachedBytesMax {
			g.byStatement.Store(statement, needed)
		}
	}

	for _, guard := range needed.([]string) {
		to = xslices.AppendNew(to, guard)
	}
	return to
}

func (g *Guards) find(statement string) (to []string) {
	words := sqllex.Words(statement)
	for _, word := range words {
		for _, command := range []string{"select", "update", "delete"} { // the other two also need the policies for SELECT
			if guard := g.byTable[word][command]; guard != "" && (command == "select" || slices.Contains(words, command)) {
				to = xslices.AppendNew(to, guard)
			}
		}
	}
	return to
}

// Hiding returns a table that may hide rows from the user of a transaction, or "". It looks at the
// readable ones among some tables and Waltz's own.
func Hiding(ctx context.Context, tx sqltable.Conn, kept []string) (table, user string, _ error) {
	active, err := sqltable.Strings(ctx, tx, 2, `SELECT relname::text, current_user::text FROM pg_class
		WHERE relrowsecurity AND (relname::text = ANY ($1::text[]) OR relname ~ '^waltz_[a-z0-9_]+$' AND relname <> 'waltz_heartbeats')
		AND pg_table_is_visible(oid) AND row_security_active(oid) AND has_table_privilege(oid, 'SELECT') ORDER BY 1`, "{"+strings.Join(sqldialect.PostgreSQL.QuoteAll(kept), ",")+"}")
	for _, row := range active {
		table, user = row[0], row[1]
		if err := tx.Exec(ctx, New([]string{table}, nil).byTable[table]["select"]); err != nil {
			return "", "", err
		}

		var refused bool
		if err := sqltable.First(ctx, tx, "SELECT current_setting('row_security') = 'off'", &refused); err != nil || refused {
			return table, user, err
		}
	}
	return "", "", err
}
