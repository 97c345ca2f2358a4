package project_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/applier/service/internal/applying/digests"
	"github.com/waltz-log/waltz/applier/service/internal/applying/project"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/modeltest"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/applier/service/internal/running/warnings"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

type added struct {
	Key string
	N   int64
}

type noted struct{}

// newProgram has the table counts. The kind noted has its own SQL, which stores the table's sum.
func newProgram(t *testing.T) *model.Program {
	counts := modeltest.Table("counts")
	add := modeltest.Kind("added", func(w *model.Writes, a added) { modeltest.Add(w, counts, a.Key, model.NeedsAny, a.N) }, counts)
	note := modeltest.Kind[noted]("noted", nil)
	note.Changes = func(any) []model.Change { return nil }
	note.Apply = func(ctx context.Context, tx model.View, c waltz.Committed, _ any) error {
		return tx.SQL.Exec(ctx, `INSERT INTO counts_noted SELECT ?, coalesce(sum(n), 0) FROM counts`, fmt.Sprint("note ", c.ID))
	}
	p, err := model.NewProgram([]model.Declaration{add, note})
	require.NoError(t, err)
	return p
}

// Only a log can make transactions that have taken locks.
func TestWhatBecomesOfATransaction(t *testing.T) {
	log := waltztest.New(t, 1)
	own := model.NewSignature("shop", 1)
	d := project.NewDecoder(project.DecoderOptions{
		Program: newProgram(t), Signature: own, Partitioner: model.Partitioner{Count: 1}, Recent: new(model.Recent),
		Logger:   warnings.New(slog.New(slog.DiscardHandler)),
		Observe:  func(*waltz.Committed) (*fence.Terms, error) { return &fence.Terms{}, nil },
		KindName: func(waltz.Header) string { return "" },
	})
	type locks = []waltz.LockID
	row := waltz.LockName("counts").Text("a")
	const good = `{"Key":"a","N":1}`
	decode := func(kind, data string, taken locks) (*model.Transaction, error) {
		tx := waltz.Transaction{Header: txn.HeaderOf(kind), Data: []byte(data)}
		for _, l := range taken {
			tx.Locks = append(tx.Locks, l.Append())
		}
		id := log.Append(0, tx)
		return d.Decode(log.All(0)[id])
	}
	first, err := decode("added", good, locks{row})
	require.NoError(t, err)
	rowKeys := d.QuarantineKeys(first)
	for name, c := range map[string]struct {
		kind, data string
		locks      locks
		want       string
	}{
		"own":                     {"added", good, locks{row, own.Service, own.Version}, "certain"},
		"of another version":      {"added", good, locks{row, own.Service}, "applied"},
		"foreign":                 {"added", good, locks{row}, "applied"},
		"foreign, no lock":        {"added", good, nil, "blocks the row"},
		"foreign, bad data":       {"added", `{"N":"1"}`, locks{row}, "blocks the row"},
		"foreign, new field":      {"added", `{"Kee":"a"}`, locks{row}, "blocks the row"},
		"foreign, field for SQL":  {"noted", `{"New":1}`, nil, "applied"},
		"own, bad data":           {"added", `{"N":"1"}`, locks{own.Service}, "stops"},
		"own, new field":          {"noted", `{"New":1}`, locks{own.Service}, "stops"},
		"own, renamed lock":       {"added", good, locks{own.Service, model.Marker("sums"), model.CountLock(1)}, "stops"},
		"unknown, own":            {"other", `{}`, locks{own.Service}, "stops"},
		"unknown, marks my table": {"other", `{}`, locks{model.Marker("counts")}, "stops"},
		"unknown, with locks":     {"other", `{}`, locks{row}, "blocks the row"},
		"unknown, without locks":  {"other", `{}`, nil, "skipped"},
		"unknown, other service":  {"other", `{}`, locks{row, model.CountLock(0)}, "skipped"},
	} {
		tx, err := decode(c.kind, c.data, c.locks)
		var got string
		switch _, stops := errors.AsType[*model.Stop](err); {
		case stops:
			got = "stops"
		case err != nil:
			got = err.Error()
		case tx.Failed != nil && slices.ContainsFunc(d.QuarantineKeys(tx), func(k string) bool { return slices.Contains(rowKeys, k) }):
			got = "blocks the row"
		case tx.Failed != nil:
			got = tx.Failed.Error()
		case tx.Kind == nil:
			got = "skipped"
		case d.Certain(tx):
			got = "certain"
		default:
			got = "applied"
		}
		require.Equal(t, c.want, got, name)
	}
	require.Len(t, d.Stopped(), 1)
	invalidated := d.Program.Tables[0].Memory.Changed("a").Under(row)
	require.Equal(t, []memory.Change{invalidated}, d.MemoryChanges(first), "only the tables can tell whether it fails")
}

// gate admits every batch, at the position that it has.
type gate struct{ model.Position }

func (g *gate) Admit(context.Context, model.View, []*registry.Seen) (model.Admission, error) {
	return model.Admission{Position: g.Position}, nil
}

// loader loads rows as decisions do.
type loader struct {
	t      *testing.T
	random *rand.Rand
	db     model.View
	table  *model.Table
	loaded []model.Loaded
}

func (l *loader) load(at model.Position) {
	keys := []string{fmt.Sprint(l.random.IntN(5))}
	rows, err := project.LoadRows(l.t.Context(), l.db, l.table, keys)
	require.NoError(l.t, err)
	switch l.random.IntN(8) { // a database with other dead letters has other rows
	case 0:
		at.Epoch++
		clear(rows)
	case 1:
		at.Applied--
		clear(rows)
	}
	l.loaded = append(l.loaded, model.Loaded{At: at, Table: l.table, Keys: keys, Rows: rows})
}

// offer offers some of the last loads.
func (l *loader) offer(to *project.Cache) {
	for range l.random.IntN(3) {
		to.Offer(0, l.loaded[max(0, len(l.loaded)-1-l.random.IntN(6))])
	}
}

// Two instances with small caches take turns, and some of their batches are rolled back. Rows are
// offered to them at once or late, also from states that were lost, and from those of another history.
func TestTablesAreTheSameWhereverBatchesEnd(t *testing.T) {
	program := newProgram(t)
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		want := map[string]int64{}
		var sum int64
		var log []*model.Transaction
		for id := range waltz.ID(80) {
			var value any = noted{}
			if random.IntN(8) == 0 {
				want[fmt.Sprint("note ", id)] = sum
			} else {
				a := added{fmt.Sprint(random.IntN(5)), random.Int64N(5) - 2}
				value = a
				sum += a.N
				want[a.Key] += a.N
				if want[a.Key] == 0 {
					delete(want, a.Key)
				}
			}
			k, err := program.KindOf(value)
			require.NoError(t, err)
			log = append(log, &model.Transaction{Committed: waltz.Committed{ID: id, Stamp: 1, Header: k.Header}, Parsed: k.Evaluate(value)})
		}

		db := modeltest.SQLite(t, `CREATE TABLE counts (id TEXT PRIMARY KEY, n INTEGER)`, `CREATE TABLE counts_noted (id, n)`)
		var g gate
		var instances [2]project.Projector
		for i := range instances {
			instances[i] = project.Projector{Loading: func() bool { return false }, Partitions: 1, Gate: &g, Cache: project.NewCache(1, 500), Digests: digests.New(nil, 1, true)}
			instances[i].Context = func(ctx context.Context, _ *waltz.Committed) context.Context { return ctx }
		}
		loads := &loader{t: t, random: random, db: db, table: program.Tables[0]}
		for done := 0; done < len(log); {
			loads.load(model.Position{Mark: waltz.ID(done - 1), Applied: int64(done)})
			loads.offer(&instances[0].Cache)
			loads.offer(&instances[1].Cache)
			end := min(len(log), done+1+random.IntN(6))
			g.Position = model.Position{Mark: waltz.ID(end - 1), Applied: int64(end)}
			require.NoError(t, db.SQL.Exec(t.Context(), "BEGIN"))
			require.NoError(t, instances[random.IntN(4)/3].Apply(t.Context(), db, log[done:end]), "seed %d", seed)
			loads.load(g.Position)
			outcome := "ROLLBACK"
			if random.IntN(4) > 0 {
				outcome = "COMMIT"
				done = end
			}
			require.NoError(t, db.SQL.Exec(t.Context(), outcome))
		}

		got := map[string]int64{}
		rows, err := db.SQL.Query(t.Context(), `SELECT * FROM counts UNION ALL SELECT * FROM counts_noted`)
		require.NoError(t, err)
		for rows.Next() {
			var a added
			require.NoError(t, rows.Scan(&a.Key, &a.N))
			got[a.Key] = a.N
		}
		require.Equal(t, want, got, "seed %d", seed)
	}
}
