package sinks

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/sinks/internal/givenlog"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/waltz"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

// onDatabases runs a test on an empty database of each kind.
func onDatabases(t *testing.T, test func(t *testing.T, db string)) {
	onSystems(t, dbtest.Systems(), test)
}

// onAnyDatabase is like onDatabases, but its short form has only one kind.
func onAnyDatabase(t *testing.T, test func(t *testing.T, db string)) {
	onSystems(t, dbtest.AnySystem(t), test)
}

func onSystems(t *testing.T, systems []string, test func(t *testing.T, db string)) {
	newDatabase := map[string]func(t *testing.T) string{
		"sqlite":     func(t *testing.T) string { return "sqlite://" + t.TempDir() + "/view.db" },
		"postgresql": func(t *testing.T) string { return servers.PostgreSQL(t).NewDatabase(t) },
		"mariadb":    func(t *testing.T) string { return servers.MariaDB(t).NewDatabase(t) },
	}
	for _, system := range systems {
		t.Run(system, func(t *testing.T) {
			t.Parallel()
			test(t, newDatabase[system](t))
		})
	}
}

// The tables have the same rows as if each change had been made alone, however the transactions
// are divided into batches.
func TestTablesAreExact(t *testing.T) {
	testrun.Also(testrun.OnMySQLInCI, testrun.OnPostgreSQL)
	onDatabases(t, func(t *testing.T, db string) {
		for _, partitions := range []int{1, 3} {
			sink, err := Load("testdata/everything.yaml", Options{DB: db})
			require.NoError(t, err)
			sink.spec.rules.Version = partitions // tables of their own
			seed := rand.Uint64()
			t.Logf("%d partitions, seed %d", partitions, seed)
			random := rand.New(rand.NewPCG(seed, 0))
			log, want := randomLog(t, sink, random, partitions, testrun.Size(400, 5000, 50000))
			applyAll(t, sink, log, random)
			for _, v := range sink.spec.rules.Views {
				got, err := sink.Rows(t.Context(), v.Table)
				require.NoError(t, err)
				rows := make([]string, len(got.Rows))
				for i, r := range got.Rows {
					rows[i] = fmt.Sprint(r)
				}
				slices.Sort(rows)
				sorted := want[v.Table].sorted(v)
				for i := range max(len(sorted), len(rows)) {
					if i >= len(sorted) || i >= len(rows) || sorted[i] != rows[i] {
						t.Fatalf("table %s: row %d of %d is not that of %d expected ones:\n%v\n%v", v.Table, i, len(rows), len(sorted), rows[i:][:min(1, len(rows)-i)], sorted[i:][:min(1, len(sorted)-i)])
					}
				}
			}
		}
	})
}

// model is a table to which each change is made alone.
type model map[string][]rules.Value

func (m model) sorted(v *rules.View) []string {
	all := make([]string, 0, len(m))
	for _, row := range m {
		cells := make([]Cell, len(row))
		for i, c := range row {
			if cells[i].Null = c.Null; !c.Null {
				cells[i].Text = c.Format(&v.Columns[i].Type)
			}
		}
		all = append(all, fmt.Sprint(cells))
	}
	slices.Sort(all)
	return all
}

// apply makes one change. It reports whether that is possible.
func (m model) apply(c *rules.Change) bool {
	row, exists := m[c.Key()]
	switch c.Op() {
	case rules.Delete:
		delete(m, c.Key())
		return true
	case rules.Insert:
		if exists {
			return false
		}
	case rules.Update:
		if !exists {
			return true
		}
	}
	fresh := make([]rules.Value, len(c.Cells))
	for i := range fresh {
		column := &c.View.Columns[i]
		given := c.Has.Contains(i)
		switch {
		case !exists && given:
			fresh[i] = c.Cells[i]
		case !exists && column.Default != nil:
			fresh[i] = *column.Default
		case !exists:
			fresh[i] = schema.Null
		case !given || column.Role == rules.RoleOnce || i < c.View.Keys:
			fresh[i] = row[i]
		case column.Role == rules.RoleAdd:
			sum, err := column.Merge(row[i], c.Cells[i])
			if err != nil {
				return false
			}
			fresh[i] = sum
		case column.Role == rules.RoleMin && !row[i].Null && (c.Cells[i].Null || rules.Less(&column.Type, row[i], c.Cells[i])),
			column.Role == rules.RoleMax && rules.Less(&column.Type, c.Cells[i], row[i]):
			fresh[i] = row[i]
		default:
			fresh[i] = c.Cells[i]
		}
	}
	m[c.Key()] = fresh
	return true
}

// randomLog returns a log with random transactions, and the tables that they give.
func randomLog(t *testing.T, s *Sink, random *rand.Rand, partitions, n int) ([][]waltz.Committed, map[string]model) {
	log, want := make([][]waltz.Committed, partitions), map[string]model{}
	for _, v := range s.spec.rules.Views {
		want[v.Table] = model{}
	}
	e := s.spec.rules.Evaluator()
	for i := range n {
		p := random.IntN(partitions)
		c := waltz.Committed{
			Partition: waltz.Partition(p), ID: waltz.ID(len(log[p])), Stamp: 1, Header: 1,
			Time: time.Date(2026, 1, 1, 0, 0, i, 123000, time.UTC), Data: randomData(t, random, p, partitions),
		}
		changes, err := e.Changes(rules.Transaction{Partition: int32(p), ID: int64(c.ID), Header: 1, Time: c.Time, Data: c.Data})
		require.NoError(t, err)
		possible := true
		for j := range changes {
			possible = possible && want[changes[j].View.Table].apply(&changes[j])
		}
		if possible { // only the first view can refuse a change, so the others have not changed
			log[p] = append(log[p], c)
		}
	}
	return log, want
}

// randomData returns a transaction. The rows of the table latest belong to one partition.
func randomData(t *testing.T, random *rand.Rand, partition, partitions int) []byte {
	pick := func(values ...any) any { return values[random.IntN(len(values))] }
	data := map[string]any{
		"kind": pick("SET", "SET", "SUM", "NEW", "CHANGE", "DROP"), "id": random.IntN(8)*partitions + partition,
		"name": pick("", "a", "a ", "A", "b", "it's", `back\slash`, "schön 🎈"), "n": random.IntN(100) - 50, "small": pick(nil, 0, -7, 1<<30),
		"day": pick("2026-01-01", "1969-12-31", "2024-02-29"), "at": pick(nil, "2026-03-29T01:30:00.5Z", "1969-12-31T23:59:59.999999+02:00"),
		"flag": pick(nil, true, false), "price": pick(nil, "1.5", "-0.07", "10", "9.99", 1234567890), "ratio": pick(nil, 0.1, -1e100),
		"token": pick(nil, "6F1C2A6E-0000-4000-8000-000000000001"), "raw": pick(nil, "AP8n", ""), "extra": pick(nil, []int{1}, "text"),
		"unknown": map[string]any{"skipped": []int{1, 2}},
	}
	parts := []map[string]any{}
	for range random.IntN(4) {
		parts = append(parts, map[string]any{"id": random.IntN(5), "n": random.IntN(100) - 50})
	}
	data["parts"] = parts
	text, err := json.Marshal(data)
	require.NoError(t, err)
	return text
}

// applyAll applies a log in random batches.
func applyAll(t *testing.T, s *Sink, all [][]waltz.Committed, random *rand.Rand) {
	t.Helper()
	var mu sync.Mutex
	log := givenlog.New(all, func() int {
		mu.Lock()
		defer mu.Unlock()
		return 1 + random.IntN(200)
	})
	v, err := s.OpenLog(t.Context(), log, applier.Options{Hooks: applier.Hooks{Applied: log.Applied}})
	require.NoError(t, err)
	defer func() { require.NoError(t, v.Close()) }()
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- v.Run(ctx) }()
	for p := range all {
		if n := len(all[p]); n > 0 && v.WaitFor(ctx, waltz.Partition(p), all[p][n-1].ID) != nil {
			break
		}
	}
	stop()
	require.NoError(t, <-ended)
}
