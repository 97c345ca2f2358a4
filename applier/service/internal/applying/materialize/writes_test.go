package materialize

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

func noticed(d sqldialect.Dialect, sql string) bool {
	own := ownSQL{dialect: d, reads: map[string][]string{"deposits": {"id", "amount"}}}
	own.note(sql)
	return own.written == "deposits"
}

func TestEveryWriteOfAReportsTableIsNoticed(t *testing.T) {
	for d, statements := range map[sqldialect.Dialect][]string{
		sqldialect.SQLite: {
			"UPDATE /* fee */ deposits SET amount = 1",
			"UPDATE OR REPLACE main . [Deposits] SET amount = 1",
			"UPDATE'deposits'SET amount = 1",
			`INSERT OR IGNORE INTO"deposits"VALUES (1)`,
			"WITH x AS (SELECT 1) REPLACE INTO deposits SELECT * FROM x",
			"SELECT 1; DELETE FROM deposits",
		},
		sqldialect.PostgreSQL: {
			"WITH gone AS (DELETE /* /* a */ b */ FROM ONLY (deposits) RETURNING *) INSERT INTO own SELECT * FROM gone",
			"MERGE INTO db.app.deposits d USING own ON true WHEN MATCHED THEN DELETE",
			`EXPLAIN ANALYZE UPDATE U&"deposits" SET amount = 1`,
			"TRUNCATE own, deposits",
			"DO $$ BEGIN EXECUTE format('DELETE FROM %I', 'deposits'); END $$",
			"CALL empty('deposits')",
			"SELECT 'unterminated deposits",
		},
		sqldialect.MySQL: {
			"INSERT deposits VALUES (1)",
			"REPLACE LOW_PRIORITY `deposits` SET amount = 1",
			`UPDATE LOW_PRIORITY IGNORE "deposits" SET amount = 1`,
			"UPDATE own, deposits SET own.n = f(1, 2), deposits.amount = 1",
			"UPDATE (own JOIN app.deposits AS d USING (id)) SET d.amount = 1",
			"UPDATE own JOIN (SELECT 1) x JOIN deposits d SET amount = 1",
			"UPDATE deposits2 JOIN deposits a JOIN deposits b SET b.amount = 1",
			"UPDATE own JOIN deposits PARTITION (p0) d SET d.amount = 1",
			"UPDATE /*!50000 deposits, */ own SET amount = 1",
			"DELETE FROM /*!999999 own */ deposits",
			"DELETE QUICK IGNORE FROM deposits",
			"DELETE own, d.* FROM own JOIN deposits d USING (id)",
			"DELETE FROM own, d USING own, deposits AS d",
		},
	} {
		for _, sql := range statements {
			assert.True(t, noticed(d, sql), sql)
		}
	}
}

func TestReadingAReportsTableIsNoWrite(t *testing.T) {
	for d, statements := range map[sqldialect.Dialect][]string{
		sqldialect.SQLite: {
			"INSERT INTO own SELECT * FROM deposits;;",
			"INSERT INTO own (deposits) VALUES ('paid into deposits') -- not UPDATE deposits",
			"UPDATE deposits_log SET n = (SELECT sum(amount) FROM deposits)",
			"SELECT replace(deposits, 'a', 'b'), merge FROM deposits",
		},
		sqldialect.PostgreSQL: {
			"(SELECT * FROM deposits FOR NO KEY UPDATE OF deposits)",
			"UPDATE own SET amount = d.amount FROM deposits d",
			"DELETE FROM own USING deposits",
			"INSERT INTO deposits.own TABLE deposits ON CONFLICT (id) DO UPDATE SET deposits = 1",
			"MERGE INTO own USING deposits ON true WHEN NOT MATCHED THEN INSERT (deposits) VALUES (1)",
			"TRUNCATE deposits_log",
		},
		sqldialect.MySQL: {
			"INSERT INTO own SELECT /*! STRAIGHT_JOIN */ id FROM deposits ON DUPLICATE KEY UPDATE deposits = 1",
			"UPDATE own o JOIN deposits d ON d.id = o.id SET o.amount = d.amount, total = d.amount",
			"UPDATE own JOIN (SELECT sum(amount) AS n FROM deposits) d SET amount = d.n",
			"UPDATE own SET amount = (SELECT 1 FROM deposits)",
			"DELETE a, b FROM deposits, own a, own b",
			"DELETE FROM own USING own JOIN deposits USING (id)",
			"DELETE FROM own WHERE id IN (SELECT id FROM deposits)",
		},
	} {
		for _, sql := range statements {
			assert.False(t, noticed(d, sql), sql)
		}
	}
}
