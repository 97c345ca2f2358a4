package sqlviews

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// PostgreSQL and MySQL resolve a view in the newest catalog, but read its rows in the reader's snapshot. There, new
// tables may be empty or partly filled. So a publication first commits a small transaction, the witness, and its views
// fail in a snapshot that does not see the witness. SQLite has its catalog in the snapshot.

// refuseOldSnapshots adds that check to the stale views among [Change.Direct].
func (p Publisher) refuseOldSnapshots(ctx context.Context, c *Change) error {
	// Under SQL SECURITY INVOKER, each reader would need a further privilege.
	checked := func(v View) bool { return slices.Contains(c.Direct, v.Name) && c.Found[v.Name].security != "INVOKER" }
	if p.Dialect == sqldialect.SQLite || !slices.ContainsFunc(c.Stale, checked) {
		return nil
	}
	commit, check := p.witnessMySQL, p.checkMySQL
	if p.Dialect == sqldialect.PostgreSQL {
		commit, check = p.witnessPostgreSQL, p.checkPostgreSQL
	}
	witness, err := commit(ctx, c)
	if err != nil || witness == "" {
		return err
	}
	for i, v := range c.Stale {
		if !checked(v) {
			continue
		}
		guard, err := check(ctx, v, witness)
		if err != nil {
			return err
		}
		c.Stale[i].SQL = plain.Guarded(p.Dialect, v.SQL, guard, "waltz_snapshot")
	}
	return nil
}

// ownTransaction stands for the ID of the publication's transaction, until that has begun.
const ownTransaction = "waltz_own_transaction"

// findOlder tells whether a snapshot may not see a transaction: on this server, and on a standby.
const findOlder = `SELECT EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() AND usesysid IS NOT NULL
	AND pid <> pg_backend_pid() AND age(backend_xmin) >= age(xid('%s'::xid8))), to_regproc('aurora_version') IS NOT NULL
	OR EXISTS (SELECT FROM pg_stat_replication JOIN pg_stat_activity USING (pid) WHERE datid IS NULL)`

// witnessPostgreSQL returns the ID of the witness. It waits briefly for older snapshots, and returns "" if none is left.
func (p Publisher) witnessPostgreSQL(ctx context.Context, c *Change) (id string, _ error) {
	const query = "SELECT pg_current_xact_id()::text WHERE has_function_privilege('public', 'pg_control_system()', 'EXECUTE')"
	conn := sqltable.Standard(p.DB)
	if err := sqltable.First(ctx, conn, query, &id); err != nil || id == "" {
		return "", err
	}
	if c.Within != nil { // the tables are complete only with its commit
		return ownTransaction, nil
	}
	for began := time.Now(); ; {
		var here, standby bool
		if err := sqltable.First(ctx, conn, fmt.Sprintf(findOlder, id), &here, &standby); err != nil || !here && !standby {
			return "", err
		}
		if !here || time.Since(began) >= LockWait {
			c.Guards = append(c.Guards, Guard("pg_visible_in_snapshot('"+id+"', pg_current_snapshot())"))
			return id, nil
		}
		if err := retry.Sleep(ctx, LockWait/20); err != nil {
			return "", err
		}
	}
}

// checkPostgreSQL reads no table, so it needs no privilege. After a restore from a dump, the witness means
// nothing. The check is off then, because the cluster or the view's table has another ID.
func (p Publisher) checkPostgreSQL(ctx context.Context, v View, witness string) (string, error) {
	from := sqllex.Scan(p.Dialect, plain.Split(p.Dialect, v.SQL).From)[1:]
	schema, name := from.TakeName()
	if schema.Text != "" {
		name.Text = schema.Text + "." + name.Text
	}
	table := p.Dialect.QuoteText(name.Text)
	var cluster, oid int64
	query := "SELECT system_identifier, coalesce(to_regclass(" + table + ")::oid::bigint, 0) FROM pg_control_system()"
	err := sqltable.First(ctx, sqltable.Standard(p.DB), query, &cluster, &oid)
	return fmt.Sprintf(`SELECT CAST('the view is newer than this snapshot: begin a new transaction' || left(s.system_identifier::text, 0) AS integer)
		FROM pg_control_system() AS s WHERE NOT pg_visible_in_snapshot('%s', pg_current_snapshot())
		AND s.system_identifier = %d AND %s::regclass::oid = %d`, witness, cluster, table, oid), err
}

// WitnessTable has a row for each witness on MySQL. The readers' error shows the name of its column.
const WitnessTable = "waltz_publications"

// witnessMySQL returns the number of a new row, or "" if the user lacks a privilege.
func (p Publisher) witnessMySQL(ctx context.Context, c *Change) (string, error) {
	number := fmt.Sprint(time.Now().UnixNano())
	exists := Guard("EXISTS (SELECT 1 FROM " + WitnessTable + " WHERE view_is_newer_than_snapshot = " + number + ")")
	err := Execute(ctx, p.DB, []string{
		"CREATE TABLE IF NOT EXISTS " + WitnessTable + " (view_is_newer_than_snapshot bigint PRIMARY KEY)" + p.Dialect.TableOptions(),
		"INSERT INTO " + WitnessTable + " SELECT " + number + " FROM DUAL WHERE NOT " + string(exists),
	})
	if Denied(err) {
		return "", nil
	}
	c.Guards = append(c.Guards, exists)
	return number, err
}

func (Publisher) checkMySQL(_ context.Context, _ View, witness string) (string, error) {
	return "SELECT 9223372036854775807 + nullif(count(view_is_newer_than_snapshot) = 0, 0) AS waltz_guard FROM " +
		WitnessTable + " WHERE view_is_newer_than_snapshot = " + witness, nil
}
