package applybench

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// kind has everything that differs between kinds of databases.
type kind struct {
	dialect migrations.Dialect
	tables  []string
	views   map[Way]bench.Opener
	byHand  func(ctx context.Context, address string, way Way, partitions int) (hand, error)
}

func kindOf(address string) (*kind, error) {
	dialect, err := sqldb.DialectOf(address)
	for _, k := range []*kind{sqliteKind(), postgresKind(), mysqlKind()} {
		if k.dialect == dialect {
			return k, nil
		}
	}
	return nil, err
}

// hand does the work with hand-written SQL. Calls for different partitions may be
// concurrent.
type hand interface {
	// apply applies a batch in one SQL transaction.
	apply(ctx context.Context, p waltz.Partition, rs []record) error
	// commit changes one row in one SQL transaction.
	commit(ctx context.Context) error
	close() error
}

// check returns an error if the sums over the tables are not those that we want. keys is
// the table of business keys.
func check(ctx context.Context, address, keys string, want sums) error {
	return sqldb.With(address, func(db *sql.DB) error {
		var got sums
		err := db.QueryRowContext(ctx, `SELECT (SELECT count(*) FROM entry), (SELECT count(*) FROM `+keys+`), (SELECT count(*) FROM posting),
(SELECT count(*) FROM account), (SELECT coalesce(sum(amount_minor), 0) FROM entry),
(SELECT coalesce(sum(account_id * balance_minor), 0) FROM account), (SELECT coalesce(sum(transactions), 0) FROM account)`).
			Scan(&got.entries, &got.keys, &got.postings, &got.accounts, &got.moved, &got.weighed, &got.transactions)
		if err == nil && got != want {
			err = fmt.Errorf("the tables come to %+v, want %+v", got, want)
		}
		return err
	})
}

// The tables of business keys.
const (
	viewKeys = "waltz_keys" // the applier's
	handKeys = "hand_keys"  // the hand-written SQL's
)

// marks returns the statement that fills the hand-written SQL's table of high-water
// marks.
func marks() string {
	rows := make([]string, PartitionsMax)
	for p := range rows {
		rows[p] = fmt.Sprintf("(%d, -1)", p)
	}
	return "INSERT INTO hand_marks (partition_no, high_water_mark) VALUES " + strings.Join(rows, ", ")
}
