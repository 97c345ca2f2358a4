package sinks

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/memlog"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/sinks/internal/file"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// tableWriter is a part of Waltz that writes the rows of users.
type tableWriter struct {
	name       string
	operations []string
	start      func(*writtenTable)
	except     []string // changes by hand that don't apply
	onlyMySQL  bool
}

// tableWriters takes the operations and the kinds of tables from the product's own declarations.
func tableWriters(t *testing.T) []tableWriter {
	ofServices := listedIn(t, "../applier/service/writes.go", `\) ([A-Z]\w*)\(w \*Writes`)
	ofSets := listedIn(t, "../applier/mysql/sets.go", `(\w+)\) For\(`)
	var ofRules []string
	for line := range strings.Lines(listedIn(t, "internal/rules/eval.go", `(?s)\(\n(\t\w+ Op = iota.*?)\n\)`)[0]) {
		if op := strings.Fields(line)[0]; op != "Truncate" { // it names all rows
			ofRules = append(ofRules, op)
		}
	}
	upserts := []string{"Upsert"}
	ofMirrors := []string{"Upsert", "Delete"}
	// A foreign key needs a primary key of only the id, and row security is judged by a delete.
	keyless := []string{"foreign key", "no policy"}

	all := []tableWriter{
		{name: "service", operations: ofServices, start: (*writtenTable).startService},
		{name: "sets", operations: ofSets, start: (*writtenTable).startSets, onlyMySQL: true},
		{name: "captured copy", operations: ofMirrors, start: (*writtenTable).startCopy, except: []string{"no policy"}},
		{name: "report by key", operations: ofMirrors, start: reportWriter("int64"), except: keyless},
		{name: "report by nullable key", operations: ofMirrors, start: reportWriter("int64?"), except: keyless},
	}
	for _, owner := range choicesOf[file.Target](t, "Tables") {
		all = append(all,
			tableWriter{name: owner + " rules", operations: ofRules, start: sinkWriter(owner, 1, peopleByRules)},
			tableWriter{name: owner + " mirror", operations: ofMirrors, start: sinkWriter(owner, 1, peopleMirror)},
		)
	}
	for _, spread := range choicesOf[file.View](t, "Partitions") {
		text := peopleSource + "views: [{ table: people, key: { id: d.after.id }, max: { n: d.after.n }, partitions: " + spread + " }]"
		all = append(all, tableWriter{name: spread + " partitions", operations: upserts, start: sinkWriter("managed", 2, text), except: keyless})
	}
	return all
}

// choicesOf returns the values that a key of a sink file may have.
func choicesOf[T any](t *testing.T, name string) []string {
	field, found := reflect.TypeFor[T]().FieldByName(name)
	require.True(t, found)
	return strings.Split(field.Tag.Get("values"), ",")
}

// rowWrite gives a row a value, or deletes the row.
type rowWrite struct {
	Op    string
	ID, N int64
}

// change returns the write in a form that both rules and mirrors read.
func (r rowWrite) change() []byte {
	op := "u"
	if r.Op == "Delete" {
		op = "d"
	}
	return fmt.Appendf(nil, `{"table":"people","op":%q,"does":%q,"before":{"id":%d},"after":{"id":%[3]d,"n":%d}}`, op, r.Op, r.ID, r.N)
}

// writtenTable is a table with its running writer.
type writtenTable struct {
	report // as the writer's user
	admin  report

	table, id, n string
	// write returns when the writes are applied. If they are refused, it returns the error's class and text.
	write      func(...rowWrite) (refusal string)
	complaints chan struct{} // gets a value when the writer logs the remedy for row security
}

func newWrittenTable(t *testing.T, db string) *writtenTable {
	admin := newReport(t, db)
	w := &writtenTable{report: admin, admin: admin, table: "people", id: "id", n: "n", complaints: make(chan struct{}, 1)}
	if w.on("postgres") { // row security hides nothing from a superuser
		_, w.report = admin.owner()
	}
	return w
}

// Write gets the writer's log output.
func (w *writtenTable) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("CREATE POLICY")) {
		parallel.Wake(w.complaints)
	}
	return len(line), nil
}

func (w *writtenTable) logger() *slog.Logger { return slog.New(slog.NewTextHandler(w, nil)) }

func (w *writtenTable) mustWrite(writes ...rowWrite) { require.Empty(w, w.write(writes...)) }

// run runs a writer until the end of the test.
func (w *writtenTable) run(run func(context.Context) error) {
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(w, run(w.Context())) })
	w.Cleanup(running.Wait)
}

// letters returns the dead letters from a transaction on.
func (w *writtenTable) letters(from waltz.ID) string {
	return w.admin.ask(fmt.Sprintf("SELECT error_class, error FROM waltz_dead_letters WHERE transaction_id >= %d", from))
}

// follow runs a view, and sends the writes through its log.
func (w *writtenTable) follow(v View, log *memlog.Log, encode func(rowWrite) []byte) {
	w.Cleanup(func() { require.NoError(w, v.Close()) })
	w.run(v.Run)
	w.write = func(writes ...rowWrite) string {
		first := waltz.ID(len(log.All(0)))
		for _, write := range writes {
			log.Append(0, waltz.Transaction{Header: 1, Data: encode(write)})
		}
		assert.NoError(w, v.WaitFor(w.Context(), 0, first+waltz.ID(len(writes)-1)))
		return w.letters(first)
	}
}

const (
	peopleSource  = "source: { record: { does: text, after: { id: int64, n: int64 } } }\n"
	peopleByRules = peopleSource + `views:
  - table: people
    key: { id: d.after.id }
    rules:
      - { when: d.does == "Upsert", set: { n: d.after.n } }
      - { when: d.does == "Insert", set: { n: d.after.n }, insert_only: true }
      - { when: d.does == "Update", set: { n: d.after.n }, update_only: true }
      - { when: d.does == "Delete", delete: true, missing: ignore }
`
	peopleMirror = "source: { changes: { missing: erase } }\nviews: [{ table: people, key: [id], mirror: true, columns: { id: int64, n: int64 } }]"
)

func (w *writtenTable) startSink(owner string, partitions int, text string) *Sink {
	sink := w.parsed("sink: people\nerrors: { data: dead_letter, views: fail }\ntarget: { tables: " + owner + " }\n" + text)
	if sink.spec.external() {
		newWorkbench(w.T, w.db).ownTables(sink, partitions, nil)
	}
	log := memlog.New("test", partitions)
	v, err := sink.OpenLog(w.Context(), log, applier.Options{Logger: w.logger()})
	require.NoError(w, err)

	w.table = "people__v1"
	w.follow(v, log, rowWrite.change)
	return sink
}

func sinkWriter(owner string, partitions int, text string) func(*writtenTable) {
	return func(w *writtenTable) { w.startSink(owner, partitions, text) }
}

// reportWriter writes the table that has a report's result. Services keep their reports with the same statements.
func reportWriter(keyType string) func(*writtenTable) {
	text := strings.ReplaceAll(peopleByRules, "set: {", "set: { team: d.after.id,") + "    columns: { team: '" + keyType + "' }\n" +
		"derived: [{ view: best, materialized: true, sql: 'SELECT team, max(n) AS n FROM people GROUP BY team' }]"
	return func(w *writtenTable) {
		sink := w.startSink("managed", 1, text)
		w.table = sink.spec.layout(w.dialect(), 1).ViewPlan().Result("best")
		w.id, w.n = "team", "max"
	}
}

// startCopy writes a mirror as a captured sink does when it copies a table, or switches to a new version.
// At other times, a captured sink writes like any mirror.
func (w *writtenTable) startCopy() {
	sink := w.startSink("managed", 1, peopleMirror)
	w.write = func(writes ...rowWrite) string {
		var changes []rules.Change
		for _, write := range writes {
			more, err := sink.spec.rules.Evaluator().Changes(rules.Transaction{Header: 1, Data: write.change()})
			require.NoError(w, err)
			changes = slices.Concat(changes, more)
		}

		tx, err := w.pool.BeginTx(w.Context(), nil)
		require.NoError(w, err)
		if err := sink.spec.layout(w.dialect(), 1).InTransaction(tx).Load(w.Context(), changes); err != nil {
			require.NoError(w, tx.Rollback())
			fault, _ := sqldb.Fault(w.dialect(), err)
			return fmt.Sprint(fault.Class, " ", err)
		}
		require.NoError(w, tx.Commit())
		return ""
	}
}

func (w *writtenTable) startService() {
	type person struct{ N int64 }
	people := service.NewTable[int64, person]("people")
	written := service.Apply("written", func(to *service.Writes, r rowWrite) {
		set := func(p *person) { p.N = r.N }
		switch r.Op {
		case "Insert":
			people.Insert(to, r.ID, person{r.N})
		case "Put":
			people.Put(to, r.ID, person{r.N})
		case "Update":
			people.Update(to, r.ID, set)
		case "Upsert":
			people.Upsert(to, r.ID, set)
		case "Delete":
			people.Delete(to, r.ID)
		}
	}, people)

	log := waltztest.New(w.T, 1)
	client := log.Client()
	at := []func(string) service.Database{sqlite.At, postgres.At, mysql.At}[w.dialect()]
	o := service.Options{Name: "people", Database: at(w.db), Log: waltztest.Address, Schemes: []waltz.Scheme{log.Scheme()}, Logger: w.logger()}
	s, err := service.Open(w.Context(), o, written)
	require.NoError(w, err)
	w.run(s.Run)

	w.write = func(writes ...rowWrite) string {
		before, err := client.HighWaterMark(w.Context(), 0)
		assert.NoError(w, err)
		for _, write := range writes {
			if _, err := s.Decide(w.Context(), "", func(d *service.Decision) error { return d.Put(write) }); err != nil {
				return err.Error()
			}
		}
		assert.NoError(w, s.CatchUp(w.Context()))
		return w.letters(before + 1)
	}
}

// startSets uses the low-level helpers for MySQL. Those for the other databases write no SQL.
func (w *writtenTable) startSets() {
	w.exec("CREATE TABLE people (id bigint PRIMARY KEY, n bigint NOT NULL)")
	key, put := []string{"id"}, []string{"n"}
	sets := map[string]func(*mysql.Tx) *mysql.Set{
		"Insert": mysql.Insert{Table: "people", Columns: []string{"id", "n"}}.For,
		"Upsert": mysql.Upsert{Table: "people", Key: key, Put: put}.For,
		"Update": mysql.Update{Table: "people", Key: key, Put: put}.For,
		"Delete": mysql.Delete{Table: "people", Key: key}.For,
	}
	written := waltz.Kind[rowWrite]{Header: 1, Name: "written", Codec: waltz.JSON[rowWrite]()}
	handler := applier.On(written, func(ctx context.Context, tx *mysql.Tx, r waltz.Record[rowWrite]) error {
		set := sets[r.Value.Op](tx)
		if r.Value.Op == "Delete" {
			set.Add(r.Value.ID)
		} else {
			set.Add(r.Value.ID, r.Value.N)
		}
		return set.Exec(ctx)
	})

	log := memlog.New("test", 1)
	v, err := mysql.OpenLog(w.Context(), log, w.db, applier.Options{Name: "people", Policy: applier.PolicyDeadLetter, Logger: w.logger()}, handler)
	require.NoError(w, err)
	w.follow(v, log, func(r rowWrite) []byte { return fmt.Appendf(nil, `{"Op":%q,"ID":%d,"N":%d}`, r.Op, r.ID, r.N) })
}
