package sqlcatalog

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Flaw is a reason why a table can't keep the guarantees of a view.
type Flaw struct {
	Table string
	Text  string // with the remedy
	// Permanent means that a rollback does not undo changes of the table.
	Permanent bool
}

// looseKeys finds the columns of unique keys that take different strings for equal. It returns the table, the column,
// how the column compares, and the remedy.
var looseKeys = byDialect{
	sqldialect.SQLite: `SELECT DISTINCT t.name, c.name, 'the collation ' || c.coll, 'create the table again without that collation'
		FROM sqlite_schema t, pragma_index_list(t.name) i, pragma_index_xinfo(i.name) c
		WHERE t.type = 'table' AND i."unique" AND c.key AND c.name IS NOT NULL AND upper(c.coll) <> 'BINARY'`,
	sqldialect.PostgreSQL: `SELECT DISTINCT t.relname::text, a.attname::text, coalesce('the collation ' || c.collname, 'the type citext'),
		format('ALTER TABLE %I ALTER %I TYPE text COLLATE "C"', t.relname, a.attname)
		FROM pg_index i JOIN pg_class t ON t.oid = i.indrelid JOIN pg_namespace n ON n.oid = t.relnamespace
		JOIN pg_attribute a ON a.attrelid = t.oid AND a.attnum = ANY (i.indkey) JOIN pg_type y ON y.oid = a.atttypid
		LEFT JOIN pg_collation c ON c.oid = a.attcollation AND NOT c.collisdeterministic
		WHERE n.nspname = current_schema() AND i.indisunique AND (c.oid IS NOT NULL OR y.typname = 'citext')`,
	sqldialect.MySQL: `SELECT DISTINCT c.table_name, c.column_name, concat('the collation ', c.collation_name),
		concat('ALTER TABLE ', c.table_name, ' CONVERT TO CHARACTER SET utf8mb4 COLLATE ', IF(version() LIKE '%MariaDB%', 'utf8mb4_nopad_bin', 'utf8mb4_0900_bin'))
		FROM information_schema.columns c JOIN information_schema.statistics k ON k.table_name = c.table_name AND k.column_name = c.column_name
		WHERE c.table_schema = database() AND k.table_schema = database() AND k.non_unique = 0 AND c.data_type NOT IN ('enum', 'set', 'uuid')
		AND c.collation_name NOT LIKE '%nopad_bin' AND c.collation_name NOT LIKE '%0900_bin'`,
}

// unloggedTables returns each such table, or the partitioned table that it is a part of, and the remedy.
const unloggedTables = `SELECT r.relname::text, format('ALTER TABLE %s SET LOGGED', t.oid::regclass)
	FROM pg_class t JOIN pg_class r ON r.oid = coalesce(pg_partition_root(t.oid), t.oid) JOIN pg_namespace n ON n.oid = r.relnamespace
	WHERE n.nspname = current_schema() AND t.relkind = 'r' AND t.relpersistence = 'u'`

// Flaws returns the tables of the [Catalog.Schema] that lose rows in a crash, keep them in a rollback, or have a text key
// that is compared more loosely than a lock.
func (c Catalog) Flaws(ctx context.Context) (all []Flaw, _ error) {
	keys, err := c.strings(ctx, 4, looseKeys[c.dialect])
	if err != nil {
		return nil, err
	}
	for _, k := range keys {
		const text = "its key %s has %s, which takes different strings for equal although their locks differ, so two decisions on one row can both commit: %s"
		all = append(all, Flaw{Table: k[0], Text: fmt.Sprintf(text, k[1], k[2], k[3])})
	}

	engines, err := c.NonTransactional(ctx)
	for _, t := range engines {
		const text = "its engine %s can't roll back, so an event could be applied twice: ALTER TABLE %s ENGINE=InnoDB"
		all = append(all, Flaw{Table: t.Table, Text: fmt.Sprintf(text, t.Engine, t.Table), Permanent: true})
	}
	if c.dialect != sqldialect.PostgreSQL {
		return all, err
	}

	unlogged, err := c.strings(ctx, 2, unloggedTables)
	for _, t := range unlogged {
		all = append(all, Flaw{Table: t[0], Text: "it is UNLOGGED, so a crash or a failover empties it while the high-water mark stays: " + t[1]})
	}
	return all, err
}
