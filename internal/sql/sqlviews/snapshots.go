package sqlviews

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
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
	var bare []View
	for i, v := range c.Stale {
		if !checked(v) {
			continue
		}
		guard, err := check(ctx, v, witness)
		if err != nil {
			return err
		}
		c.Stale[i].SQL = plain.Guarded(p.Dialect, v.SQL, guard, "waltz_snapshot")
		if tokens := sqllex.Scan(p.Dialect, v.SQL); tokens.Index("where") == len(tokens) {
			bare = append(bare, v)
		}
	}
	if witness == ownTransaction && bare != nil {
		c.Within = p.thenUncheck(c.Within, &Change{Own: c.Own, Stale: bare, Locks: Names(bare), Guards: slices.Clone(c.Recorded)})
	}
	return nil
}

// thenUncheck follows a publication with one that lacks the checks, if no older snapshot is left. PostgreSQL has
// better plans for a UNION ALL of views without a WHERE.
func (p Publisher) thenUncheck(within Transaction, bare *Change) Transaction {
	return func(ctx context.Context, publish func(sqltable.Conn) error) error {
		if err := within(ctx, publish); err != nil {
			return err
		}
		if witness, err := p.witnessPostgreSQL(ctx, bare); err == nil && witness == "" {
			_ = publishPostgreSQL(ctx, p.DB, bare) // if readers are in the way, the checks stay
		}
		return nil
	}
}

// ownTransaction stands for the ID of the publication's transaction, until that has begun.
const ownTransaction = "waltz_own_transaction"

// findOlder tells whether a snapshot may not see a transaction: on this server, and on a standby.
const findOlder = `SELECT EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() AND usesysid IS NOT NULL
	AND pid <> pg_backend_pid() AND age(backend_xmin) >= age(xid('%s'::xid8))), to_regproc('aurora_version') IS NOT NULL
	OR EXISTS (SELECT FROM pg_stat_replication JOIN pg_stat_activity USING (pid) WHERE datid IS NULL)`

// witnessPostgreSQL returns the ID of the witness. It waits briefly for older snapshots, and returns "" if none is left.
func (p Publisher) witnessPostgreSQL(ctx context.Context, c *Change) (id string, _ error) {
	if c.Within != nil { // the tables are complete only with its commit
		return ownTransaction, nil
	}
	conn := sqltable.Standard(p.DB)
	if err := sqltable.First(ctx, conn, "SELECT pg_current_xact_id()::text", &id); err != nil {
		return "", err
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

// checkPostgreSQL needs no privilege. It has no volatile function, with which a reader's WITH would use no index.
// In a restored dump the witness means nothing. The check is off there, because another transaction has created the table.
func (p Publisher) checkPostgreSQL(ctx context.Context, v View, witness string) (string, error) {
	from := sqllex.Scan(p.Dialect, plain.Split(p.Dialect, v.SQL).From)[1:]
	schema, name := from.TakeName()
	if schema.Text != "" {
		name.Text = schema.Text + "." + name.Text
	}
	const creation = "objid::text || '/' || xmin::text"
	row := "FROM pg_depend WHERE classid = 'pg_class'::regclass AND refclassid = 'pg_namespace'::regclass AND objid = " +
		p.Dialect.QuoteText(name.Text) + "::regclass"
	var created string
	if err := sqltable.First(ctx, sqltable.Standard(p.DB), "SELECT "+creation+" "+row, &created); err != nil && sqltable.SQLState(err) != undefinedTable {
		return "", err
	}
	return fmt.Sprintf(`SELECT CASE WHEN NOT pg_visible_in_snapshot('%s', pg_current_snapshot()) AND NOT EXISTS (SELECT %s AND %s <> '%s')
		THEN CAST('the view is newer than this snapshot: begin a new transaction' || left(current_user, 0) AS integer) END`,
		witness, row, creation, created), nil
}

// undefinedTable is an error that the publication explains better, for example as a failover.
const undefinedTable = "42P01"

// MySQL has a row for each witness. The readers' error shows the name of the column.
const (
	witnessTable  = "waltz_publications"
	witnessColumn = "view_is_newer_than_snapshot"
)

// witnessMySQL returns the number of a new row, or "" if the user lacks a privilege.
func (p Publisher) witnessMySQL(ctx context.Context, c *Change) (string, error) {
	number := fmt.Sprint(time.Now().UnixNano())
	exists := fmt.Sprintf("EXISTS (SELECT 1 FROM %s WHERE %s = %s)", witnessTable, witnessColumn, number)
	created, err := sqlcatalog.On(sqltable.Standard(p.DB), p.Dialect).Exists(ctx, witnessTable)
	if err == nil && !created { // even with IF NOT EXISTS, MySQL would lock all views that read the table
		err = Execute(ctx, p.DB, []string{"CREATE TABLE IF NOT EXISTS " + witnessTable + " (" + witnessColumn + " bigint PRIMARY KEY)" + p.Dialect.TableOptions()})
	}
	if err == nil {
		err = Execute(ctx, p.DB, []string{
			"SELECT " + exists, // the views need that privilege
			"INSERT INTO " + witnessTable + " VALUES (" + number + ")",
		})
	}
	if Denied(err) {
		return "", nil
	}
	c.Guards = append(c.Guards, Guard(exists))
	return number, err
}

// checkMySQL fails in a snapshot that has the first witness and lacks this one. So the check is off where a dump or a
// replica lacks the rows. InnoDB itself refuses a snapshot that is older than their table.
func (p Publisher) checkMySQL(ctx context.Context, _ View, witness string) (string, error) {
	var first int64
	err := sqltable.First(ctx, sqltable.Standard(p.DB), "SELECT "+witnessColumn+" FROM "+witnessTable+" ORDER BY 1 LIMIT 1", &first)
	const check = "SELECT 9223372036854775807 + nullif(min(%[1]s <> %[2]s), 0) FROM %[3]s WHERE %[1]s IN (%[4]d, %[2]s)"
	return fmt.Sprintf(check, witnessColumn, witness, witnessTable, first), err
}
