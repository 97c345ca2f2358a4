package appliertest

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// Table is a table whose rows are written by key. The columns of its primary key are
// k0, k1 and so on. The others are put, n and first.
type Table struct {
	Name string
	Keys KeyType
}

// KeyType is a kind of primary key.
type KeyType struct {
	Columns []string // types of the columns, with collations
	Values  [][]any  // keys; some should differ and still be equal in the column
	Changes bool     // the database's helpers can also update and delete by such a key
}

// Operation is a kind of change of a row.
type Operation int

// The operations. Upsert inserts a row. If it exists, Upsert sets Put, adds N, and
// does not change First. Update does the same with a row that exists. Delete deletes
// a row.
const (
	Upsert Operation = iota
	Update
	Delete
)

// Row is a change of one row.
type Row struct {
	Key   []any
	Put   string
	N     int64
	First string
}

// change is the data of a transaction in this test.
type change struct {
	Table, Key int
	Operation  Operation
	N          int64
}

var changed = waltz.Kind[change]{Header: 12, Name: "changed", Codec: waltz.JSON[change]()}

// splits applies the same random log twice: once with one change after the other, and
// once in batches of any size, with the database's helpers for many rows. The tables
// must be the same.
func (s *suite[Tx, S]) splits() {
	seed := rand.Uint64()
	s.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	s.log = NewLog("log-1", 1)
	s.log.Hold(true)
	n := testrun.Size(300, 800, 8000)
	s.changes(rng, n)
	alone := s.tables("alone")
	running := []*instance[Tx, S]{s.splitting("alone", 500, applier.On(changed, func(ctx context.Context, tx Tx, r waltz.Record[change]) error {
		return s.write(ctx, tx, alone, []waltz.Record[change]{r})
	}))}
	sizes := []int{2 + rng.IntN(5), 10 + rng.IntN(100), n}
	for _, size := range sizes {
		name := fmt.Sprintf("by_%d", size)
		together := s.tables(name)
		running = append(running, s.splitting(name, size, applier.OnBatch(changed, func(ctx context.Context, tx Tx, rs []waltz.Record[change]) error {
			return s.write(ctx, tx, together, rs)
		})))
	}
	s.log.Hold(false)
	for _, i := range running {
		i.reach()
	}
	found := 0
	for i, t := range alone {
		want := s.rows(t)
		found += len(want)
		for _, size := range sizes {
			got := s.rows(Table{fmt.Sprintf("by_%d_%d", size, i), t.Keys})
			require.Equal(s, want, got, "key %v, batches of %d, seed %d", t.Keys.Columns, size, seed)
		}
	}
	require.NotZero(s, found)
}

func (s *suite[Tx, S]) splitting(name string, size int, h applier.Handler[Tx]) *instance[Tx, S] {
	o := s.options()
	o.Name, o.BatchTransactionsMax = name, size
	for i := range s.KeyTypes {
		o.UncheckedTables = append(o.UncheckedTables, fmt.Sprintf("%s_%d", name, i)) // some keys ignore case
	}
	return s.open(o, h).start()
}

// changes appends random changes. It only updates rows that exist.
func (s *suite[Tx, S]) changes(rng *rand.Rand, n int) {
	there := make(map[[2]int]bool)
	for range n {
		c := change{Table: rng.IntN(len(s.KeyTypes)), N: rng.Int64N(10)}
		t := s.KeyTypes[c.Table]
		c.Key = rng.IntN(len(t.Values))
		at := [2]int{c.Table, c.Key}
		if t.Changes && there[at] {
			c.Operation = Operation(rng.IntN(3))
		}
		there[at] = c.Operation != Delete
		var tx waltz.Transaction
		require.NoError(s, changed.Put(&tx, c))
		s.log.Append(0, tx)
	}
}

// tables creates a table for each kind of key.
func (s *suite[Tx, S]) tables(name string) (all []Table) {
	for i, k := range s.KeyTypes {
		t := Table{fmt.Sprintf("%s_%d", name, i), k}
		var columns, key []string
		for i, c := range k.Columns {
			columns = append(columns, fmt.Sprintf("k%d %s NOT NULL", i, c))
			key = append(key, fmt.Sprintf("k%d", i))
		}
		s.exec(fmt.Sprintf("CREATE TABLE %s (%s, put varchar(20) NOT NULL, n bigint NOT NULL, first varchar(20) NOT NULL, PRIMARY KEY (%s))",
			t.Name, strings.Join(columns, ", "), strings.Join(key, ", ")))
		all = append(all, t)
	}
	return all
}

// write does the changes. Consecutive changes of a table with the same operation are
// written together.
func (s *suite[Tx, S]) write(ctx context.Context, tx Tx, tables []Table, rs []waltz.Record[change]) error {
	for i, t := range tables {
		var rows []Row
		var operation Operation
		flush := func() error {
			if len(rows) == 0 {
				return nil
			}
			defer func() { rows = nil }()
			return s.Write(ctx, tx, t, operation, rows)
		}
		for _, r := range rs {
			if r.Value.Table != i {
				continue
			}
			if r.Value.Operation != operation {
				if err := flush(); err != nil {
					return err
				}
				operation = r.Value.Operation
			}
			name := fmt.Sprintf("of %d", r.ID)
			rows = append(rows, Row{t.Keys.Values[r.Value.Key], name, r.Value.N, name})
		}
		if err := flush(); err != nil {
			return err
		}
	}
	return nil
}

// rows returns the rows of a table as text, in the order in which they were created.
func (s *suite[Tx, S]) rows(t Table) (all []string) {
	rows, err := s.db.DB.Query("SELECT * FROM " + t.Name + " ORDER BY first")
	require.NoError(s, err)
	defer rows.Close()
	columns, err := rows.Columns()
	require.NoError(s, err)
	values := make([]sql.NullString, len(columns))
	into := make([]any, len(columns))
	for i := range values {
		into[i] = &values[i]
	}
	for rows.Next() {
		require.NoError(s, rows.Scan(into...))
		all = append(all, fmt.Sprint(values))
	}
	require.NoError(s, rows.Err())
	return all
}
