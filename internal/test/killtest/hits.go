package killtest

import (
	"context"
	"database/sql"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/appliertest"
	"github.com/waltz-log/waltz/waltz"
)

// Hit is the data for tests that break something. Each transaction inserts a row into the table
// hits, and adds to a row of the table sums, which all partitions share.
type Hit struct{ Row, Add int64 }

// HitKind is the kind of these transactions.
var HitKind = waltz.Kind[Hit]{Header: 1, Name: "hit", Codec: waltz.JSON[Hit]()}

// SumRows is the number of rows of the table sums.
const SumRows = 5

// AppendHits appends the transactions from..to-1 of a partition. They are the same in every process.
func AppendHits(log *appliertest.Log, p waltz.Partition, from, to int) {
	for i := from; i < to; i++ {
		tx := waltz.Transaction{Key: fmt.Sprintf("key-%d", i)}
		if err := HitKind.Put(&tx, Hit{Row: int64(i % SumRows), Add: int64(i)}); err != nil {
			panic(err)
		}
		log.Append(p, tx)
	}
}

// HitLog returns a log with this many transactions in each partition.
func HitLog(partitions, transactions int) *appliertest.Log {
	log := appliertest.NewLog("hits", partitions)
	for p := range partitions {
		AppendHits(log, waltz.Partition(p), 0, transactions)
	}
	return log
}

// HitTables creates the tables.
func HitTables(t *testing.T, db *sql.DB) {
	t.Helper()
	execute(t, db,
		"CREATE TABLE hits (part int, id bigint, PRIMARY KEY (part, id))",
		"CREATE TABLE sums (slot bigint PRIMARY KEY, sum bigint NOT NULL)",
		"INSERT INTO sums VALUES (0, 0), (1, 0), (2, 0), (3, 0), (4, 0)")
}

// ApplyHit is the handler.
func (d Database[Tx, S]) ApplyHit(ctx context.Context, tx Tx, r waltz.Record[Hit]) error {
	if err := d.Exec(ctx, tx, "INSERT INTO hits VALUES (?, ?)", int(r.Partition), int64(r.ID)); err != nil {
		return err
	}
	return d.Exec(ctx, tx, "UPDATE sums SET sum = sum + ? WHERE slot = ?", r.Value.Add, r.Value.Row)
}

// ForgetHits empties the view.
func ForgetHits(t *testing.T, db *sql.DB) {
	t.Helper()
	execute(t, db, "UPDATE waltz_high_water_marks SET high_water_mark = -1, stamp = 0, epoch = epoch + 1",
		"DELETE FROM waltz_keys", "DELETE FROM hits", "UPDATE sums SET sum = 0")
}

// ExactHits checks I7 from outside: the tables must be exactly what the high-water marks say, and
// there is no dead letter. It returns the marks.
func ExactHits(t *testing.T, db *sql.DB, partitions int) (marks []int64) {
	t.Helper()
	tx, err := db.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelRepeatableRead, ReadOnly: true})
	require.NoError(t, err)
	defer tx.Rollback()
	var want [SumRows]int64
	for p := range partitions {
		mark := count(t, tx, "SELECT high_water_mark FROM waltz_high_water_marks m WHERE m.partition = %d", p)
		marks = append(marks, mark)
		require.Equal(t, mark+1, count(t, tx, "SELECT count(*) FROM hits WHERE part = %d", p), "rows of partition %d", p)
		require.Equal(t, mark+1, count(t, tx, "SELECT count(*) FROM waltz_keys JOIN waltz_high_water_marks m USING (number) WHERE m.partition = %d", p), "keys of partition %d", p)
		for i := range mark + 1 {
			want[i%SumRows] += i
		}
	}
	for row, sum := range want {
		require.Equal(t, sum, count(t, tx, "SELECT sum FROM sums WHERE slot = %d", row), "row %d", row)
	}
	require.Zero(t, count(t, tx, "SELECT count(*) FROM waltz_dead_letters"))
	return marks
}
