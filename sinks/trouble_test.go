package sinks

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/sinks/internal/givenlog"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// names is a sink with a narrow column.
func names(t *testing.T, db, errors string) *Sink {
	t.Helper()
	s, err := Parse("names.yaml", fmt.Appendf(nil, `
sink: names
source: { record: { id: int64, name: text } }
target: %q
errors: %s
views:
  - table: names
    partitions: exclusive
    columns: { name: text(5) }
    key: { id: d.id }
    set: { name: d.name }
    count: changes
`, db, errors), Options{})
	require.NoError(t, err)
	return s
}

// given returns a log with these transactions in one partition.
func given(all ...string) [][]waltz.Committed {
	log := make([]waltz.Committed, len(all))
	for i, data := range all {
		log[i] = waltz.Committed{ID: waltz.ID(i), Stamp: 1, Header: 1, Time: firstTime, Data: []byte(data)}
	}
	return [][]waltz.Committed{log}
}

// run applies a log until its end, or until the sink stops.
func runAll(t *testing.T, s *Sink, log [][]waltz.Committed, o applier.Options) ([]applier.PartitionStatus, error) {
	t.Helper()
	l := givenlog.New(log, func() int { return 1 << 20 })
	o.Hooks.Applied = l.Applied
	v, err := s.OpenLog(t.Context(), l, o)
	require.NoError(t, err)
	defer func() { require.NoError(t, v.Close()) }()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- v.Run(ctx) }()
	for p := range log {
		if len(log[p]) > 0 && v.WaitFor(ctx, waltz.Partition(p), waltz.ID(len(log[p])-1)) != nil {
			break
		}
	}
	status := v.Status()
	stop()
	return status, <-ended
}

// A value that is too long for its column stops the sink before its transaction. The error names
// the transaction, the rule and the column, and does not have the value.
func TestValueTooLong(t *testing.T) {
	onDatabases(t, func(t *testing.T, db string) {
		const n, wrong = 5000, 1234
		all := make([]string, n)
		for i := range all {
			all[i] = fmt.Sprintf(`{"id":%d,"name":"abc"}`, i%100)
		}
		all[wrong] = `{"id":7,"name":"Rumpelstiltskin"}`
		s := names(t, db, "stop")
		status, err := runAll(t, s, given(all...), applier.Options{})
		var stopped *applier.TransactionError
		require.ErrorAs(t, err, &stopped)
		require.Equal(t, waltz.ID(wrong), stopped.ID)
		require.ErrorContains(t, err, "SINK_VALUE: rule names/1, column name: the value has more than 5 characters")
		require.NotContains(t, err.Error(), "Rumpel")
		require.LessOrEqual(t, status[0].Batches, uint64(30))
		rows, err := s.Rows(t.Context(), "names")
		require.NoError(t, err)
		require.Len(t, rows.Rows, 100)
		require.Equal(t, "13", rows.Rows[7][2].Text, "all transactions before it were applied")
	})
}

// With quarantine_key, later changes of the same row wait, and other rows go on.
func TestQuarantineOfARow(t *testing.T) {
	onDatabases(t, func(t *testing.T, db string) {
		s := names(t, db, "quarantine_key")
		status, err := runAll(t, s, given(
			`{"id":1,"name":"a"}`, `{"id":1,"name":"too long"}`, `{"id":1,"name":"b"}`, `{"id":2,"name":"c"}`,
		), applier.Options{})
		require.NoError(t, err)
		require.Equal(t, 2, status[0].Open)
		require.Equal(t, 1, status[0].Held)
		rows, err := s.Rows(t.Context(), "names")
		require.NoError(t, err)
		require.Equal(t, [][]Cell{{{Text: "1"}, {Text: "a"}, {Text: "1"}}, {{Text: "2"}, {Text: "c"}, {Text: "1"}}}, rows.Rows)
	})
}

// A transaction can change more rows than a statement can have. It is still applied as a whole.
func TestLargeTransaction(t *testing.T) {
	onDatabases(t, func(t *testing.T, db string) {
		s, err := Parse("large.yaml", fmt.Appendf(nil, `
sink: large
source: { record: { rows: [{ id: int64, text: text }] } }
target: %q
views:
  - table: large
    partitions: shared
    each: { r: d.rows }
    key: { id: r.id }
    count: changes
    max: { text: r.text }
`, db), Options{})
		require.NoError(t, err)
		n := testrun.Size(5000, 100_000, 100_000)
		rows, filler := make([]string, n), strings.Repeat("x", 50)
		for i := range rows {
			rows[i] = fmt.Sprintf(`{"id":%d,"text":"%s"}`, i, filler)
		}
		status, err := runAll(t, s, given(`{"rows":[`+strings.Join(rows, ",")+`]}`), applier.Options{})
		require.NoError(t, err)
		require.LessOrEqual(t, status[0].Batches, uint64(1)) // 0 if it was stopped right after the commit
		got, err := s.Rows(t.Context(), "large")
		require.NoError(t, err)
		require.Len(t, got.Rows, n)
	})
}

// Partitions that change the same rows never wait for each other in a circle.
func TestPartitionsShareRows(t *testing.T) {
	onDatabases(t, func(t *testing.T, db string) {
		s, err := Parse("shared.yaml", fmt.Appendf(nil, `
sink: shared
source: { record: { id: int64, n: int64 } }
target: %q
batch: { transactions: 100 }
views:
  - table: shared
    partitions: shared
    key: { id: d.id }
    add: { total: d.n }
`, db), Options{})
		require.NoError(t, err)
		n, sum := testrun.Size(1000, 20_000, 500_000), 0
		log := make([][]waltz.Committed, 8)
		for p := range log {
			var all []string
			for i := range n {
				all = append(all, fmt.Sprintf(`{"id":%d,"n":%d}`, (i*31+p)%50, i))
				sum += i
			}
			log[p] = given(all...)[0]
			for i := range log[p] {
				log[p][i].Partition = waltz.Partition(p)
			}
		}
		status, err := runAll(t, s, log, applier.Options{})
		require.NoError(t, err)
		for _, p := range status {
			require.Zero(t, p.Retries, "partition %d had to try again: %+v", p.Partition, p)
		}
		rows, err := s.Rows(t.Context(), "shared")
		require.NoError(t, err)
		require.Len(t, rows.Rows, 50)
		for _, r := range rows.Rows {
			var total int
			_, err := fmt.Sscan(r[1].Text, &total)
			require.NoError(t, err)
			sum -= total
		}
		require.Zero(t, sum)
	})
}

// Readers see a whole version at any time, also while another one is promoted.
func TestPromoteWhileReadersRead(t *testing.T) {
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	onDatabases(t, func(t *testing.T, db string) {
		c := waltztest.New(t, 2).Client()
		appendNumbers(t, c, 1, 2)
		first, second := counter(t, db, "earliest", 1, ""), counter(t, db, "earliest", 2, "count: transactions")
		catchUp(t, first, c)
		catchUp(t, second, c)
		pool, err := sqldb.Open(db)
		require.NoError(t, err)
		defer func() { require.NoError(t, pool.Close()) }()
		ctx, stop := context.WithCancel(t.Context())
		var readers sync.WaitGroup
		for range 2 {
			readers.Go(func() {
				var total int
				for ctx.Err() == nil {
					if err := pool.QueryRowContext(t.Context(), "SELECT total FROM totals").Scan(&total); err != nil || total != 3 {
						t.Errorf("a reader sees %d, %v", total, err)
						return
					}
				}
			})
		}
		for range testrun.Size(3, 20, 200) {
			require.NoError(t, second.Promote(t.Context()))
			_, err := second.Back(t.Context())
			require.NoError(t, err)
		}
		stop()
		readers.Wait()
	})
}

// A decoder in Go reads data that is neither JSON nor Protocol Buffers. The file's tests have JSON.
func TestDecoder(t *testing.T) {
	s, err := Parse("decoded.yaml", fmt.Appendf(nil, `
sink: decoded
source: { record: { n: int64 } }
target: "sqlite://%s/view.db"
views: [{ table: decoded, key: { n: d.n } }]
tests: [{ name: JSON, given: [{ data: { n: 5 } }], expect: { decoded: [{ n: 5 }] } }]
`, t.TempDir()), Options{Decode: func(data []byte) ([]byte, error) {
		if len(data) != 1 {
			return nil, errors.New("want one byte")
		}
		return fmt.Appendf(nil, `{"n":%d}`, data[0]), nil
	}})
	require.NoError(t, err)
	results, err := s.Test(t.Context(), TestOptions{Seed: 1})
	require.NoError(t, err)
	require.True(t, results[0].OK, results[0].Failure)
	_, err = runAll(t, s, given("\x07", "no"), applier.Options{})
	require.ErrorContains(t, err, "SINK_DATA: record: want one byte")
	rows, err := s.Rows(t.Context(), "decoded")
	require.NoError(t, err)
	require.Equal(t, [][]Cell{{{Text: "7"}}}, rows.Rows)
}

// The value of a variable can't change the structure of the file, and is not printed.
func TestSecretsInReferences(t *testing.T) {
	t.Setenv("SINK_DB", "sqlite:///x.db: { }: [")
	s, err := Parse("secret.yaml", []byte(`
sink: secret
source: { record: { n: int64 } }
target: ${env:SINK_DB}
views: [{ table: t, key: { n: d.n }, count: x }]
`), Options{})
	require.NoError(t, err)
	require.Equal(t, "sqlite:///x.db: { }: [", s.DB())
	require.Equal(t, []string{"t"}, s.Tables())
	require.NotContains(t, fmt.Sprintf("%v %+v", s.spec.file, s.spec.file.Target), "x.db")
}

// A row of an exclusive table belongs to one partition. Another one can't change, delete or replace
// it.
func TestExclusiveRows(t *testing.T) {
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	onDatabases(t, func(t *testing.T, db string) {
		s, err := Parse("exclusive.yaml", fmt.Appendf(nil, `
sink: exclusive
source: { record: { id: int64, drop: bool? } }
target: %q
views:
  - table: exclusive
    key: [id]
    rules:
      - { when: d.drop == true, key: { id: d.id }, delete: true, missing: ignore }
      - { key: { id: d.id }, set: { partition: tx.partition } }
`, db), Options{})
		require.NoError(t, err)
		log := [][]waltz.Committed{given(`{"id":1}`, `{"id":2}`)[0], nil}
		_, err = runAll(t, s, log[:2], applier.Options{})
		require.NoError(t, err)
		log[1] = given(`{"id":1,"drop":true}`, `{"id":2}`)[0]
		for i := range log[1] {
			log[1][i].Partition = 1
		}
		_, err = runAll(t, s, log, applier.Options{})
		var stopped *applier.TransactionError
		require.ErrorAs(t, err, &stopped)
		require.Equal(t, waltz.ID(0), stopped.ID)
		rows, err := s.Rows(t.Context(), "exclusive")
		require.NoError(t, err)
		require.Equal(t, [][]Cell{{{Text: "1"}, {Text: "0"}}, {{Text: "2"}, {Text: "0"}}}, rows.Rows)
	})
}

// All changes of a batch to one row are written as one.
func TestFoldsAreCounted(t *testing.T) {
	s := names(t, "sqlite://"+t.TempDir()+"/view.db", "stop")
	_, err := runAll(t, s, given(`{"id":1,"name":"a"}`, `{"id":2,"name":"b"}`, `{"id":1,"name":"c"}`), applier.Options{})
	require.NoError(t, err)
	changes, rows := s.Folds()
	require.Equal(t, [2]int64{3, 2}, [2]int64{changes, rows})
}
