package sinks

import (
	"database/sql"
	"fmt"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/waltz"
)

// workbench is a database in which a test changes and reads tables by hand.
type workbench struct {
	*testing.T
	address string
	pool    *sql.DB
	dialect sqldialect.Dialect
}

func newWorkbench(t *testing.T, db string) *workbench {
	t.Helper()
	pool, err := sqldb.Open(db)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, pool.Close()) })
	d, err := dialectOf(db)
	require.NoError(t, err)
	return &workbench{t, db, pool, d}
}

func (w *workbench) exec(statements ...string) {
	w.Helper()
	for _, s := range statements {
		_, err := w.pool.ExecContext(w.Context(), s)
		require.NoError(w, err, s)
	}
}

// column returns the values of a query with one column.
func (w *workbench) column(query string) []string {
	w.Helper()
	rows, err := w.pool.QueryContext(w.Context(), query)
	require.NoError(w, err)
	defer rows.Close()
	all := []string{}
	for rows.Next() {
		var text sql.NullString
		require.NoError(w, rows.Scan(&text))
		all = append(all, Cell{text.String, !text.Valid}.String())
	}
	require.NoError(w, rows.Err())
	return all
}

func (w *workbench) sink(text string) *Sink {
	w.Helper()
	s, err := Parse("sink.yaml", fmt.Appendf(nil, "target: %q%s", w.address, text), Options{})
	require.NoError(w, err)
	return s
}

// ownTables makes a sink one with external tables, and creates them. more has further lines for the
// CREATE TABLE of some.
func (w *workbench) ownTables(s *Sink, partitions int, more map[string]string) {
	w.Helper()
	s.spec.file.Target.Tables.Value = "external"
	migration, err := s.Migration(partitions)
	require.NoError(w, err)
	up, _, _ := strings.Cut(migration, "-- +goose Down")
	for statement := range strings.SplitSeq(up, ";\n") {
		for table, lines := range more {
			if strings.Contains(statement, "CREATE TABLE "+w.dialect.Quote(table)) {
				columns, constraints, _ := strings.Cut(lines, ";")
				statement = strings.Replace(statement, "  PRIMARY KEY", columns+"  PRIMARY KEY", 1)
				statement = strings.Replace(statement, "\n)", constraints+"\n)", 1)
			}
		}
		if strings.TrimSpace(statement) != "" {
			w.exec(statement)
		}
	}
}

// watch makes a trigger write a word into the table events.
func (w *workbench) watch(table, when, word string) {
	w.Helper()
	insert := fmt.Sprintf("INSERT INTO events VALUES ('%s')", word)
	head := fmt.Sprintf("CREATE TRIGGER on_%s %s ON %s FOR EACH ROW ", word, when, table)
	w.exec("CREATE TABLE IF NOT EXISTS events (word varchar(20))")
	w.exec([][]string{
		sqldialect.SQLite: {head + "BEGIN " + insert + "; END"},
		sqldialect.PostgreSQL: {
			fmt.Sprintf("CREATE FUNCTION on_%s() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN %s; RETURN coalesce(NEW, OLD); END$$", word, insert),
			head + "EXECUTE FUNCTION on_" + word + "()",
		},
		sqldialect.MySQL: {head + insert},
	}[w.dialect]...)
}

// apply applies the transactions of one partition that are not applied yet, in one batch.
func (w *workbench) apply(s *Sink, all ...string) {
	w.Helper()
	_, err := runAll(w.T, s, given(all...), applier.Options{})
	require.NoError(w, err)
}

const ordersFile = `
sink: orders
source: { record: { op: text, id: int64, amount: "decimal(10,2)?", line: int64? } }
views:
  - table: orders
    key: { id: d.id }
    columns: { total: "decimal(20,2)" }
    rules:
      - { when: d.op == "place", set: { state: d.op, city: '"Oslo"' } }
      - { when: d.op == "pay", update_only: true, set: { state: d.op } }
      - { when: d.op == "ship", set: { state: d.op }, expect: { state: '"pay"' } }
      - { when: d.op == "charge", add: { total: d.amount } }
      - { when: d.op == "cancel", delete: true, missing: ignore }
  - table: items
    when: d.op == "move"
    key: { line: d.line }
    set: { id: d.id }
`

// The user's columns, foreign keys, constraints and triggers see an update as an update.
func TestUpdateChangesOnlyItsColumns(t *testing.T) {
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	onDatabases(t, func(t *testing.T, db string) {
		w := newWorkbench(t, db)
		s := w.sink(ordersFile)
		w.ownTables(s, 1, map[string]string{"orders__v1": "note text,;, CHECK (total + 0 >= 0)"})
		log := []string{`{"op":"place","id":1}`, `{"op":"charge","id":1,"amount":10}`}
		w.apply(s, log...)
		w.exec("UPDATE orders__v1 SET note = 'checked'",
			"CREATE TABLE remarks (id bigint, FOREIGN KEY (id) REFERENCES orders__v1 (id) ON DELETE CASCADE)", "INSERT INTO remarks VALUES (1)")
		w.watch("orders__v1", "BEFORE INSERT", "insert")
		w.watch("orders__v1", "AFTER DELETE", "delete")
		w.watch("orders__v1", "AFTER UPDATE", "update")
		if w.dialect != sqldialect.MySQL {
			w.watch("orders__v1", "AFTER UPDATE OF city, id", "other")
		}
		for _, data := range []string{`{"op":"pay","id":1}`, `{"op":"ship","id":1}`, `{"op":"charge","id":1,"amount":-3.25}`} {
			log = append(log, data)
			w.apply(s, log...)
		}
		require.Equal(t, []string{"update", "update", "update"}, w.column("SELECT word FROM events"))
		require.Equal(t, []string{"checked"}, w.column("SELECT note FROM orders__v1 WHERE state = 'ship' AND city = 'Oslo' AND total = '6.75'"))
		require.Equal(t, []string{"1"}, w.column("SELECT id FROM remarks"))
	})
}

// The same is true for tables that the sink has created.
func TestUpdateNeverDeletes(t *testing.T) {
	onDatabases(t, func(t *testing.T, db string) {
		w := newWorkbench(t, db)
		s := w.sink(ordersFile)
		log := []string{`{"op":"place","id":1}`, `{"op":"place","id":2}`}
		w.apply(s, log...)
		w.watch("orders__v1", "AFTER INSERT", "insert")
		w.watch("orders__v1", "AFTER DELETE", "delete")
		w.apply(s, append(log, `{"op":"pay","id":1}`, `{"op":"charge","id":2,"amount":1}`)...)
		require.Empty(t, w.column("SELECT word FROM events"))
		require.Equal(t, []string{"pay", "place"}, w.column("SELECT state FROM orders ORDER BY id"))
	})
}

// Foreign keys and the user's columns end up the same, whether the transactions are in one batch or in
// many.
func TestDeletesAreAlikeInAllBatches(t *testing.T) {
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	for _, size := range []int{1, 100} {
		t.Run(fmt.Sprint("batches of ", size), func(t *testing.T) {
			onDatabases(t, func(t *testing.T, db string) {
				w := newWorkbench(t, db)
				s := w.sink(fmt.Sprintf("%sbatch: { transactions: %d }", ordersFile, size))
				w.ownTables(s, 1, map[string]string{
					"orders__v1": "note text,",
					"items__v1":  "note text,;, FOREIGN KEY (id) REFERENCES orders__v1 (id) ON DELETE CASCADE",
				})
				log := []string{`{"op":"place","id":1}`, `{"op":"place","id":2}`, `{"op":"move","id":1,"line":7}`}
				w.apply(s, log...)
				w.exec("UPDATE orders__v1 SET note = 'old'", "UPDATE items__v1 SET note = 'old'")
				w.apply(s, append(log, `{"op":"move","id":2,"line":7}`, `{"op":"move","id":1,"line":8}`, `{"op":"cancel","id":1}`, `{"op":"place","id":1}`)...)
				require.Equal(t, []string{"null", "old"}, w.column("SELECT note FROM orders__v1 ORDER BY id"))
				require.Equal(t, []string{"7"}, w.column("SELECT line FROM items__v1"))
				require.Equal(t, []string{"old"}, w.column("SELECT note FROM items__v1 WHERE id = 2"))
			})
		})
	}
}

// A later delete in the same batch does not hide that a row existed.
func TestInsertOnlyFindsARowThatIsThenDeleted(t *testing.T) {
	s := newWorkbench(t, "sqlite://"+t.TempDir()+"/view.db").sink(everyOperation)
	_, err := runAll(t, s, given(`{"op":"set","id":1}`), applier.Options{})
	require.NoError(t, err)
	_, err = runAll(t, s, given(`{"op":"set","id":1}`, `{"op":"insert","id":1}`, `{"op":"erase","id":1}`), applier.Options{})
	require.ErrorContains(t, err, "SINK_EXISTS: rule users/insert")
}

func TestInsertOnlyFindsARowUnderAnyNameOfThePrimaryKey(t *testing.T) {
	t.Parallel()
	w := newWorkbench(t, servers.PostgreSQL(t).NewDatabase(t))
	s := w.sink(everyOperation)
	w.apply(s, `{"op":"set","id":1}`)
	w.exec("ALTER INDEX users__v1_pkey RENAME TO pk_users")

	_, err := runAll(t, s, given(`{"op":"set","id":1}`, `{"op":"insert","id":1}`), applier.Options{})

	require.ErrorContains(t, err, "SINK_EXISTS: rule users/insert")
}

const everyOperation = `
sink: users
source: { record: { op: text, id: int64 } }
views:
  - table: users
    key: { id: d.id }
    rules:
      - { name: set, when: d.op == "set", set: { state: d.op } }
      - { name: touch, when: d.op == "touch" }
      - { name: insert, when: d.op == "insert", insert_only: true, set: { state: d.op } }
      - { name: update, when: d.op == "update", update_only: true, set: { state: d.op } }
      - { name: maybe, when: d.op == "maybe", update_only: true, missing: ignore, set: { state: d.op } }
      - { name: expect, when: d.op == "expect", expect: { state: '"set"' }, set: { state: d.op } }
      - { name: delete, when: d.op == "delete", delete: true }
      - { name: erase, when: d.op == "erase", delete: true, missing: ignore }
`

// No kind of rule changes the row of another partition, or passes it over.
func TestRowOfAnotherPartitionIsAnError(t *testing.T) {
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	onDatabases(t, func(t *testing.T, db string) {
		w := newWorkbench(t, db)
		s := w.sink(strings.Replace(everyOperation, "views:", "errors: dead_letter\nviews:", 1))
		log := [][]waltz.Committed{given(`{"op":"set","id":1}`)[0], nil}
		_, err := runAll(t, s, log, applier.Options{})
		require.NoError(t, err)
		all := []string{`{"op":"set","id":2}`}
		var want []string
		for _, r := range s.spec.rules.Views[0].Rules {
			all, want = append(all, fmt.Sprintf(`{"op":%q,"id":1}`, r.Name)), append(want, rules.CodePartition)
		}
		log[1] = given(all...)[0]
		for i := range log[1] {
			log[1][i].Partition = 1
		}
		_, err = runAll(t, s, log, applier.Options{})
		require.NoError(t, err)
		require.Equal(t, want, w.column("SELECT error_code FROM waltz_dead_letters ORDER BY transaction_id"))
		require.Equal(t, []string{"set", "set"}, w.column("SELECT state FROM users"))
	})
}

// Tables of the user take another way to the same rows.
func TestOwnTablesAreExact(t *testing.T) {
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	onDatabases(t, func(t *testing.T, db string) {
		s, err := Load("testdata/everything.yaml", Options{DB: db})
		require.NoError(t, err)
		newWorkbench(t, db).ownTables(s, 3, nil)
		random := rand.New(rand.NewPCG(1, 2))
		log, want := randomLog(t, s, random, 3, testrun.Size(1500, 5000, 50000))
		applyAll(t, s, log, random)
		for _, v := range s.spec.rules.Views {
			got, err := s.Rows(t.Context(), v.Table)
			require.NoError(t, err)
			rows := make([]string, len(got.Rows))
			for i, r := range got.Rows {
				rows[i] = fmt.Sprint(r)
			}
			require.ElementsMatch(t, want[v.Table].sorted(v), rows, v.Table)
		}
	})
}

// The error for a sum that is too large names its table and column.
func TestSumTooLargeIsNamed(t *testing.T) {
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	onDatabases(t, func(t *testing.T, db string) {
		w := newWorkbench(t, db)
		for kind, n := range map[string]string{"int64": "6000000000000000000", "decimal(5,2)": "600"} {
			if kind != "int64" && w.dialect == sqldialect.SQLite { // it keeps any number of digits
				continue
			}
			s := w.sink(fmt.Sprintf(`
sink: %s
source: { record: { n: %q } }
batch: { transactions: 1 }
views:
  - { table: %[1]s_sums, key: { id: '"all"' }, columns: { total: %[2]q, other: "decimal(20,0)" }, add: { other: 1, total: d.n } }
`, kind[:3], kind))
			_, err := runAll(t, s, given(`{"n":`+n+`}`, `{"n":`+n+`}`), applier.Options{})
			require.ErrorContains(t, err, "SINK_VALUE: rule "+kind[:3]+"_sums/1, column total: ")
		}
	})
}

// On SQLite, sums, minima and maxima of decimals are exact for all lengths and scales, also when they
// grow past what a float holds, and shrink again.
func TestDecimalsOfAllLengthsAreExactOnSQLite(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 6))
	w := newWorkbench(t, "sqlite://"+t.TempDir()+"/view.db")
	for _, scale := range []int{0, 2, 7, 14, 18} {
		s := w.sink(fmt.Sprintf(`
sink: s%d
source: { record: { id: int64, x: "decimal(30,%[1]d)" } }
views: [{ table: t%[1]d, key: { id: d.id }, add: { total: d.x }, min: { least: d.x }, max: { most: d.x } }]
`, scale))
		const keys = 300
		all, want := make([]string, 10*keys), make([][3]*big.Rat, keys)
		for i := range all {
			id := i % keys
			x, _ := new(big.Rat).SetString(fmt.Sprintf("%de-%d", random.Int64()>>[]int{0, 10, 15, 16, 17, 18, 40, 61}[id%8]*int64(1-2*random.IntN(2)), scale))
			if random.IntN(8) == 0 && want[id][0] != nil {
				x.Neg(want[id][0])
			}
			all[i] = fmt.Sprintf(`{"id":%d,"x":%s}`, id, x.FloatString(scale))
			row := &want[id]
			if row[0] == nil {
				*row = [3]*big.Rat{new(big.Rat), x, x}
			}
			row[0].Add(row[0], x)
			row[1], row[2] = slices.MinFunc([]*big.Rat{row[1], x}, (*big.Rat).Cmp), slices.MaxFunc([]*big.Rat{row[2], x}, (*big.Rat).Cmp)
		}
		_, err := runAll(t, s, given(all...), applier.Options{BatchTransactionsMax: keys})
		require.NoError(t, err)
		got := w.column(fmt.Sprintf("SELECT total || ' ' || least || ' ' || most FROM t%d__v1 ORDER BY id", scale))
		require.Len(t, got, keys)
		for id, row := range want {
			require.Equal(t, row[0].FloatString(scale)+" "+row[1].FloatString(scale)+" "+row[2].FloatString(scale), got[id], "scale %d, row %d", scale, id)
		}
	}
}
