package sinks

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// Every table has a row that no later write names. Its value is larger than all others.
const (
	bystander = 1
	taken     = 1_000_000
)

// byDialect has statements, separated by " | ", for SQLite, PostgreSQL and MySQL. It has "" where a database
// lacks the feature. {table}, {id} and {n} stand for the names that a writer uses.
type byDialect [3]string

func inAllDialects(statements string) byDialect { return byDialect{statements, statements, statements} }

// handChange is something that a person does to a table with SQL.
type handChange struct {
	name     string
	sections []string // the headings under which the manual describes it
	do, undo byDialect

	refuses  bool // a second row with the value taken
	damages  bool // the rows that are written next, so only the other rows can be judged
	children bool // the table notes has a row for each row
	hides    bool // all rows from the writer
}

var handChanges = []handChange{
	{
		name: "unique index", sections: []string{"A constraint or a unique index"}, refuses: true,
		do:   inAllDialects("CREATE UNIQUE INDEX by_hand ON {table} ({n})"),
		undo: byDialect{"DROP INDEX by_hand", "DROP INDEX by_hand", "DROP INDEX by_hand ON {table}"},
	},
	{
		name: "check", sections: []string{"Rows"}, refuses: true,
		do:   byDialect{"", addCheck, addCheck},
		undo: inAllDialects("ALTER TABLE {table} DROP CONSTRAINT by_hand"),
	},
	{
		name: "trigger", sections: []string{"Triggers and foreign keys"}, refuses: true,
		do: byDialect{
			triggers("WHEN NEW.{n} = {taken} BEGIN SELECT RAISE(ABORT, 'no'); END"),
			"CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE 'no'; END$$ | " +
				triggers("WHEN (NEW.{n} = {taken}) EXECUTE FUNCTION refuse()"),
			triggers("IF NEW.{n} = {taken} THEN SIGNAL SQLSTATE '45000'; END IF"),
		},
		undo: byDialect{dropTriggers, "DROP FUNCTION refuse CASCADE", dropTriggers},
	},
	{
		name: "foreign key", sections: []string{"Triggers and foreign keys"}, children: true,
		do: inAllDialects("CREATE TABLE notes (id bigint, FOREIGN KEY (id) REFERENCES {table} ({id}) ON DELETE CASCADE) | " +
			"INSERT INTO notes SELECT {id} FROM {table}"),
		undo: inAllDialects("DROP TABLE notes"),
	},
	{
		name: "revoked privileges", sections: []string{"Public roles"},
		do: byDialect{sqldialect.PostgreSQL: "REVOKE ALL ON ALL TABLES IN SCHEMA public FROM PUBLIC"},
	},
	{
		name: "policy for all rows", sections: []string{"Row security"},
		do:   byDialect{sqldialect.PostgreSQL: "CREATE POLICY waltz ON {table} USING (true) | " + enableSecurity},
		undo: byDialect{sqldialect.PostgreSQL: disableSecurity + " | DROP POLICY waltz ON {table}"},
	},
	{
		name: "no policy", sections: []string{"Row security"}, hides: true,
		do:   byDialect{sqldialect.PostgreSQL: enableSecurity},
		undo: byDialect{sqldialect.PostgreSQL: disableSecurity},
	},
	{
		name: "changed rows", sections: []string{"A changed or deleted row", "Verifying"},
		do: inAllDialects("UPDATE {table} SET {n} = {n} - 1"),
	},
	{
		name: "deleted rows", sections: []string{"A changed or deleted row", "Verifying"}, damages: true,
		do: inAllDialects("DELETE FROM {table} WHERE {id} > 20"),
	},
}

const (
	addCheck        = "ALTER TABLE {table} ADD CONSTRAINT by_hand CHECK ({id} = 1 OR {n} <> {taken})"
	dropTriggers    = "DROP TRIGGER on_insert | DROP TRIGGER on_update"
	enableSecurity  = "ALTER TABLE {table} ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY"
	disableSecurity = "ALTER TABLE {table} DISABLE ROW LEVEL SECURITY"
)

func triggers(body string) string {
	return "CREATE TRIGGER on_insert AFTER INSERT ON {table} FOR EACH ROW " + body +
		" | CREATE TRIGGER on_update AFTER UPDATE ON {table} FOR EACH ROW " + body
}

// listedIn returns the first group of each match in a file.
func listedIn(t *testing.T, path, pattern string) (all []string) {
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1) {
		all = append(all, match[1])
	}
	require.NotEmpty(t, all, path)
	return all
}

func TestEveryChangeByHandInTheManualHasACase(t *testing.T) {
	covered := []string{"Correct one row", "Partitions", "Misspelled names", "Results that can be wrong"} // these are about events
	for _, c := range handChanges {
		covered = append(covered, c.sections...)
	}

	const heading = `(?m)^## (.*)`
	listed := slices.Concat(listedIn(t, "../docs/services/by-hand.md", heading), listedIn(t, "../docs/sinks/tables.md", heading))

	require.Subset(t, covered, listed)
	require.Subset(t, listed, covered)
}

func TestNoWriterHarmsAnotherRowAfterAChangeByHand(t *testing.T) {
	testrun.Also(testrun.OnMySQLInCI)
	t.Parallel()
	for _, w := range tableWriters(t) {
		systems := slices.DeleteFunc(dbtest.Systems(), func(system string) bool { return w.onlyMySQL && system != "mariadb" })
		t.Run(w.name, func(t *testing.T) {
			onSystems(t, systems, func(t *testing.T, db string) {
				table := newWrittenTable(t, db)
				w.start(table)
				table.mustWrite(rowWrite{"Upsert", bystander, taken})

				for i, c := range handChanges {
					if c.do[table.dialect()] != "" && !slices.Contains(w.except, c.name) {
						table.meet(c, w.operations, int64(10*(i+1)))
					}
				}
			})
		})
	}
}

// rowStates says for each operation whether its row may exist before it.
var rowStates = map[string][]bool{
	"Insert": {false}, "Update": {true}, "Delete": {true}, "Upsert": {false, true}, "Put": {false, true},
}

// meet makes a change by hand, and judges each operation after it. The rows have the keys from id on.
func (w *writtenTable) meet(c handChange, operations []string, id int64) {
	if c.hides { // the other operations fail by themselves
		operations = []string{"Delete"}
	}
	var seeds, writes []rowWrite
	for _, op := range operations {
		require.Contains(w, rowStates, op, "a new operation needs a case")
		for _, exists := range rowStates[op] {
			id++
			if exists {
				seeds = append(seeds, rowWrite{"Upsert", id, id})
			}
			write := rowWrite{op, id, id + 1000}
			if c.refuses {
				write.N = taken
			}
			writes = append(writes, write)
		}
	}
	w.mustWrite(seeds...)

	w.byHand(c.do)
	if c.hides {
		w.judgeHidden(c, writes[0])
		return
	}
	for _, write := range writes {
		w.judge(c, write)
	}
	w.byHand(c.undo)
}

// judge checks that a write changes exactly its row, or is refused and changes nothing.
func (w *writtenTable) judge(c handChange, write rowWrite) {
	what := fmt.Sprintf("%s, then %v", c.name, write)
	key := fmt.Sprint(write.ID)
	want := w.rows(c)

	refusal := w.write(write)

	got := w.rows(c)
	switch {
	case c.damages:
		delete(got, key)
	case write.Op == "Delete":
		assert.Empty(w, refusal, what)
		delete(want, key)
		delete(want, "note "+key)
	case c.refuses:
		assert.Regexp(w, "^data ", refusal, what)
		assert.NotRegexp(w, "another partition|exists already|be null", refusal, "%s: the error names another cause", what)
	default:
		assert.Empty(w, refusal, what)
		want[key] = fmt.Sprint(write.N)
	}
	assert.Equal(w, want, got, what)
}

// judgeHidden checks that the writer complains of a hidden row, and deletes the row once it is visible.
func (w *writtenTable) judgeHidden(c handChange, deletion rowWrite) {
	want := w.rows(c)
	delete(want, fmt.Sprint(deletion.ID))
	written := make(chan struct{})

	go func() {
		defer close(written)
		assert.Empty(w, w.write(deletion), c.name)
	}()
	select {
	case <-written:
	case <-w.complaints:
	}
	w.byHand(c.undo)
	<-written

	assert.Equal(w, want, w.rows(c), c.name)
}

func (w *writtenTable) named(sql string) string {
	quote := w.dialect().Quote
	return strings.NewReplacer("{table}", quote(w.table), "{id}", quote(w.id), "{n}", quote(w.n), "{taken}", fmt.Sprint(taken)).Replace(sql)
}

func (w *writtenTable) byHand(statements byDialect) {
	if all := statements[w.dialect()]; all != "" {
		require.NoError(w, sqltable.ExecAll(w.Context(), sqltable.Standard(w.admin.pool), strings.Split(w.named(all), " | ")...))
	}
}

// rows returns the values of all rows by their keys.
func (w *writtenTable) rows(c handChange) map[string]string {
	all := w.pairs(w.named("SELECT {id}, coalesce({n}, 0) FROM {table}"))
	if c.children {
		maps.Copy(all, w.pairs("SELECT concat('note ', id), id FROM notes"))
	}
	return all
}

func (w *writtenTable) pairs(query string) map[string]string {
	rows, err := sqltable.Strings(w.Context(), sqltable.Standard(w.admin.pool), 2, query)
	require.NoError(w, err)
	all := map[string]string{}
	for _, row := range rows {
		all[row[0]] += row[1] // so a key that is there twice shows
	}
	return all
}

func TestASinkRefusesARestrictivePolicy(t *testing.T) {
	t.Parallel()
	w := newWrittenTable(t, servers.PostgreSQL(t).NewDatabase(t))
	w.table = "sales__v1"
	sink := w.build(w.sink(1, "add: { n: d.n }"))
	sink.spec.db.log = w.logger()

	w.byHand(inAllDialects(enableSecurity + " | CREATE POLICY waltz ON {table} USING (true)"))
	require.NoError(t, w.start(sink))
	require.Empty(t, w.complaints)

	w.byHand(inAllDialects("CREATE POLICY small ON {table} AS RESTRICTIVE USING (n < 100)"))
	require.ErrorContains(t, w.start(sink), "exempt the user from restrictive policies")
}

func TestACapturedSinkStopsAtAUniqueIndex(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	a := newWatched(t, servers.MariaDB(t).NewDatabase(t), "\n  - { view: listed, materialized: true, sql: 'SELECT id, nick, phone FROM people' }",
		"CREATE TABLE people (id int PRIMARY KEY, nick int, phone int)", "INSERT INTO people VALUES (2, 7, 111)")
	stop := a.start()
	mirror, _ := a.stored("people", "listed")
	a.target.exec("CREATE UNIQUE INDEX by_hand ON " + mirror + " (nick)")

	a.source.exec("INSERT INTO people VALUES (44, 7, 999)")

	poll.Eventually(t, func() bool {
		status, _, _ := a.sink.StoredCaptureStatus(t.Context())
		return strings.Contains(status.Problem, "unique index")
	}, time.Minute, 20*time.Millisecond)
	stop()
	require.Equal(t, "111", a.answer("SELECT phone FROM "+mirror))
}
