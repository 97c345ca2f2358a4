package audit

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/migrations"
)

// digests has the sum of the hashes of each table's rows. So a comparison needs neither an order nor memory.
type digests map[string]uint64

func (d digests) add(table string, columns ...any) {
	var row []byte
	for _, column := range columns {
		row = append(fmt.Append(row, column), 0)
	}
	d[table] += xxh3.Hash(row)
}

// tables has a query for each table. Without its row in waltz_keys, a repeated request would be booked twice.
var tables = map[string]string{
	"accounts":  `SELECT account_id, currency, overdraft_minor, CASE WHEN unlimited THEN 'true' ELSE 'false' END, opened_on, closed_on FROM accounts`,
	"debits":    `SELECT account_id, total_minor, postings, holds FROM debits`,
	"credits":   `SELECT account_id, total_minor, postings FROM credits`,
	"reversals": `SELECT partition_no, id, booked_on FROM reversals`,
	"entries":   `SELECT partition_no, id, kind, type, booked_on, memo, from_account, to_account, amount_minor FROM entries`,
	"postings":  `SELECT partition_no, id, account_id, booked_on, currency, amount_minor FROM postings`,
	"crossings": `SELECT partition_no, id, step, reason FROM crossings`,
	"waltz_keys": `SELECT m.partition, k.transaction_id, k.business_key FROM waltz_keys k
		JOIN waltz_high_water_marks m ON m.number = k.number AND m.name = 'ledger' AND m.version = 1`,
}

// view is one state of the database.
type view struct {
	marks   []mark
	letters []letter
	rows    digests
}

type mark struct {
	ledger.Position
	logID string
}

// letter is a dead letter or a void transaction.
type letter struct {
	ledger.Position
	state, code string
}

func readView(ctx context.Context, db *sql.DB, d migrations.Dialect) (v view, err error) {
	tx, err := db.BeginTx(ctx, &sql.TxOptions{ReadOnly: true, Isolation: sql.LevelRepeatableRead})
	if err != nil {
		return v, err
	}
	defer tx.Rollback()

	t := ledger.Tables{Querier: tx, Dialect: d}
	v.marks, err = t.Select(ctx, func(m *mark) []any { return []any{&m.Partition, &m.ID, &m.logID} },
		`SELECT m.partition, m.high_water_mark, m.log_id FROM waltz_high_water_marks m WHERE m.name = 'ledger' AND m.version = 1 ORDER BY 1`)
	if err != nil {
		return v, err
	}
	v.letters, err = t.Select(ctx, func(l *letter) []any { return []any{&l.Partition, &l.ID, &l.state, &l.code} },
		`SELECT d.partition, d.transaction_id, d.state, d.error_code FROM waltz_dead_letters d WHERE d.name = 'ledger' AND d.version = 1 ORDER BY 1, 2`)
	if err != nil {
		return v, err
	}

	v.rows = digests{}
	for table, query := range tables {
		if err := v.rows.read(ctx, tx, table, query); err != nil {
			return v, fmt.Errorf("read the table %s: %w", table, err)
		}
	}
	return v, nil
}

func (d digests) read(ctx context.Context, tx *sql.Tx, table, query string) error {
	rows, err := tx.QueryContext(ctx, query)
	if err != nil {
		return err
	}
	defer rows.Close()
	names, err := rows.Columns()
	if err != nil {
		return err
	}
	columns := make([]any, len(names))
	for i := range columns {
		columns[i] = new(text)
	}
	for rows.Next() {
		if err := rows.Scan(columns...); err != nil {
			return err
		}
		d.add(table, columns...)
	}
	return rows.Err()
}

// text is a column of any type.
type text struct{ sql.NullString }

func (t *text) String() string { return t.NullString.String }
