package sinks

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

const (
	byGroup  = "by_group: SELECT t.name AS name, sum(i.n) AS total FROM items i JOIN tags t USING (g) GROUP BY t.name"
	highest  = "highest: SELECT g AS g, max(n) AS high FROM items GROUP BY g"
	byGroups = "SELECT * FROM by_group ORDER BY 1"
)

// stockLog is a database and a real log for the tables of stockFile.
type stockLog struct {
	report
	client *waltz.Client
}

func newStockLog(r report) stockLog {
	s := stockLog{r, waltztest.New(r.T, 2).Client()}
	s.add(stockChange{"tags": {{"name": "a", "g": 1}, {"name": "b", "g": 2}}, "items": {{"id": 1, "g": 1, "n": 5}, {"id": 2, "g": 2, "n": 7}}})
	return s
}

func onStock(t *testing.T, test func(s stockLog)) {
	onReports(t, func(r report) { test(newStockLog(r)) })
}

func onAnyStock(t *testing.T, test func(s stockLog)) {
	onAnyReport(t, func(r report) { test(newStockLog(r)) })
}

func (s stockLog) add(c stockChange) {
	_, err := s.client.Append(s.Context(), 0, c.transaction())
	require.NoError(s, err)
}

// file returns a sink. head stands in the place of the line with the target.
func (s stockLog) file(head string, views ...string) *Sink {
	s.Helper()
	text := strings.TrimSuffix(stockWith(views...), "derived:\n")
	if head != "" {
		text = strings.Replace(text, "target: sqlite:///nowhere.db", head, 1)
	}
	sink, err := parseUnjudged("stock.yaml", text, s.db)
	require.NoError(s, err)
	return sink
}

func (s stockLog) caughtUp(sink *Sink) *Sink {
	s.Helper()
	catchUp(s.T, sink, s.client)
	return sink
}

// running runs a sink until the end of the test. The result waits until it has applied the log.
func (s stockLog) running(sink *Sink) (wait func()) {
	v, err := sink.Open(s.Context(), s.client, applier.Options{})
	require.NoError(s, err)
	return s.runView(v)
}

func (s stockLog) runView(v View) (wait func()) {
	ctx, stop := context.WithCancel(s.Context())
	ended := make(chan error, 1)
	go func() { ended <- v.Run(ctx) }()
	s.Cleanup(func() {
		stop()
		require.NoError(s, <-ended)
		require.NoError(s, v.Close())
	})
	return func() {
		end, err := s.client.HighWaterMark(ctx, 0)
		require.NoError(s, err)
		require.NoError(s, v.WaitFor(ctx, 0, end))
	}
}

var stepName = regexp.MustCompile(`waltz_[0-9a-f]{10}\w*`)

// steps returns the names of the tables and indexes that the database has for materialized views.
func (s stockLog) steps() []string {
	names := "SELECT table_name AS name FROM information_schema.tables WHERE table_schema = database() UNION SELECT index_name FROM information_schema.statistics WHERE table_schema = database()"
	switch {
	case s.on("sqlite"):
		names = "SELECT name FROM sqlite_schema"
	case s.on("postgres"):
		names = "SELECT relname AS name FROM pg_class"
	}
	return stepName.FindAllString(s.ask("SELECT name FROM ("+names+") AS n ORDER BY 1"), -1)
}

func (s stockLog) wrong(sink *Sink) []string { return findings(s.T, sink, s.client, replayBytesMax) }

// Views come, change and go without the log, while an instance with the first file applies it.
func TestMaterializedViewsAreEdited(t *testing.T) {
	testrun.Long(t)
	onStock(t, func(s stockLog) {
		wait := s.running(s.file(""))
		wait()
		open := func(views ...string) *Sink {
			sink := s.file("", views...)
			v, err := sink.Open(s.Context(), s.client, applier.Options{})
			require.NoError(s, err)
			require.NoError(s, v.Close())
			return sink
		}
		first := open(byGroup)
		require.Equal(s, "a 5, b 7", s.ask(byGroups))
		before := s.steps()
		s.add(stockChange{"items": {{"id": 3, "g": 1, "n": 10}}})
		wait()
		require.Equal(s, "a 15, b 7", s.ask(byGroups))
		require.Empty(s, s.wrong(first))

		// An earlier release would write the tables alone. It takes the one for other rules, and the other for a pause.
		require.NotEqual(s, first.spec.rules.Fingerprint(), s.ask("SELECT fingerprint FROM waltz_sinks"))
		require.NotEqual(s, "0", s.ask("SELECT paused FROM waltz_sinks"))
		require.NoError(s, first.Pause(s.Context(), false))
		require.NotEqual(s, "0", s.ask("SELECT paused FROM waltz_sinks"))
		versions, err := first.Versions(s.Context())
		require.NoError(s, err)
		require.True(s, versions[0].Same && !versions[0].Paused)

		require.Contains(s, s.wrong(s.file("", byGroup, highest)), "the database does not keep it as the file has it: waltz sink rebuild fills it")
		open(byGroup, highest)
		require.Subset(s, s.steps(), before)
		changed := open(strings.Replace(byGroup, "sum(i.n)", "2 * count(*)", 1), highest)
		s.add(stockChange{"drop_items": {{"id": 3}}})
		wait()
		require.Equal(s, "a 2, b 2", s.ask(byGroups))
		require.Equal(s, "1 5, 2 7", s.ask("SELECT * FROM highest ORDER BY 1"))
		require.Empty(s, s.wrong(changed))
		require.NotSubset(s, s.steps(), before)

		open()
		require.Empty(s, s.steps())
		require.Equal(s, first.spec.rules.Fingerprint()+" 0", s.ask("SELECT fingerprint, paused FROM waltz_sinks"))
		s.add(stockChange{"drop_items": {{"id": 2}}})
		wait()
		require.Equal(s, "1", s.ask("SELECT id FROM items"))
	})
}

// A view that can't be filled changes nothing.
func TestMaterializedViewThatFails(t *testing.T) {
	testrun.Long(t)
	onStock(t, func(s stockLog) {
		const head = "target: sqlite:///nowhere.db\nerrors: { views: fail }"
		good := s.caughtUp(s.file(head, byGroup))
		failing := "by_group: SELECT name AS name, abs(g - g - 9223372036854775807 - 1) AS total FROM tags"
		_, err := s.file(head, failing).Open(s.Context(), s.client, applier.Options{})
		require.ErrorContains(s, err, "fill the materialized view by_group")
		s.add(stockChange{"items": {{"id": 3, "g": 1, "n": 10}}})
		s.caughtUp(good)
		require.Equal(s, "a 15, b 7", s.ask(byGroups))
	})
}

// A transaction after which the SELECT fails is set aside with its changes of the tables.
func TestMaterializedViewMakesADeadLetter(t *testing.T) {
	onStock(t, func(s stockLog) {
		sink := s.file("target: sqlite:///nowhere.db\nerrors: { data: dead_letter, views: fail }", "sizes: SELECT name AS name, abs(g) AS size FROM tags")
		s.add(stockChange{"tags": {{"name": "c", "g": int64(-1 << 63)}}})
		s.add(stockChange{"tags": {{"name": "d", "g": -4}}})
		s.caughtUp(sink)
		require.Equal(s, "a 1, b 2, d 4", s.ask("SELECT * FROM sizes ORDER BY 1"))
		require.Equal(s, "a, b, d", s.ask("SELECT name FROM tags ORDER BY 1"))
		require.Contains(s, s.ask("SELECT transaction_id, error FROM waltz_dead_letters"), "1 materialized view sizes: ")
		require.Positive(s, sink.MaterializedTimes()["sizes"])
	})
}

// A version that nobody reads has no steps until it has caught up.
func TestMaterializedViewsOfANewVersion(t *testing.T) {
	testrun.Long(t)
	onStock(t, func(s stockLog) {
		version := func(n int) *Sink {
			return s.file(fmt.Sprintf("target: sqlite:///nowhere.db\nversion: %d", n), strings.Replace(byGroup, "sum(i.n)", fmt.Sprint(n, " * sum(i.n)"), 1))
		}
		first, second, third := s.caughtUp(version(1)), version(2), version(3)
		before := s.steps()
		v, err := second.Open(s.Context(), s.client, applier.Options{})
		require.NoError(s, err)
		tablesOnly := v.(*maintained).Applier
		ctx, stop := context.WithCancel(s.Context())
		ended := make(chan error, 1)
		go func() { ended <- tablesOnly.Run(ctx) }()
		require.NoError(s, v.WaitFor(ctx, 0, 0))
		stop()
		require.NoError(s, <-ended)
		require.NoError(s, v.Close())
		require.Equal(s, before, s.steps())
		require.Empty(s, s.wrong(second))
		_, err = second.Rows(s.Context(), "by_group")
		require.ErrorContains(s, err, "not filled yet")

		require.NoError(s, second.Promote(s.Context()))
		require.Equal(s, "a 10, b 14", s.ask(byGroups))
		s.add(stockChange{"items": {{"id": 3, "g": 1, "n": 10}}})
		s.caughtUp(first)
		_, err = second.Back(s.Context())
		require.NoError(s, err)
		require.Equal(s, "a 15, b 7", s.ask(byGroups))
		require.NoError(s, first.Drop(s.Context(), 2))
		require.Equal(s, before, s.steps())

		s.Run("it fills them by itself", func(t *testing.T) {
			stockLog{newReport(t, s.db), s.client}.running(third)
			poll.Eventually(t, func() bool {
				rows, err := third.Rows(t.Context(), "by_group")
				return err == nil && len(rows.Rows) == 2
			}, time.Minute, 10*time.Millisecond)
			require.Empty(t, s.wrong(third))
		})
		require.NoError(s, first.DropAll(s.Context()))
		require.Empty(s, s.steps())
	})
}

func TestMaterializedViewsInTablesOfYourOwn(t *testing.T) {
	testrun.Long(t)
	onStock(t, func(s stockLog) {
		const external = `target: { db: "sqlite:///nowhere.db", tables: external }`
		first, second := s.file(external, byGroup), s.file(external, byGroup, highest)
		execute(s.T, s.db, migrationOf(s.T, first, 2))
		require.NoError(s, first.Check(s.Context(), 2))
		s.caughtUp(first)
		require.Equal(s, "a 5, b 7", s.ask(byGroups))

		_, err := second.Open(s.Context(), s.client, applier.Options{})
		require.ErrorContains(s, err, "waltz sink plan --materialized --format goose --partitions 2")
		migration, err := second.MigrationMaterialized(2)
		require.NoError(s, err)
		execute(s.T, s.db, migration)
		restricted := s
		if !s.on("sqlite") {
			_, restricted.report = s.user("SELECT, INSERT, UPDATE, DELETE")
		}
		limited := restricted.file(external, byGroup, highest)
		warnings, err := limited.Rights(s.Context())
		require.NoError(s, err)
		require.Empty(s, warnings)
		s.caughtUp(limited)
		require.NoError(s, second.Promote(s.Context()))
		s.add(stockChange{"items": {{"id": 3, "g": 1, "n": 10}}})
		s.caughtUp(limited)
		require.Equal(s, "1 10, 2 7", s.ask("SELECT * FROM highest ORDER BY 1"))
		require.Empty(s, s.wrong(second))

		if !s.on("sqlite") { // it can't add a key to a table
			s.exec("ALTER TABLE items__v1 ADD FOREIGN KEY (g) REFERENCES items__v1 (id) ON DELETE CASCADE")
			require.ErrorContains(s, second.Check(s.Context(), 2), "SINK042 a delete in items__v1 changes items__v1")
		}
	})
}

// Verify finds what a change by hand has done to a view, and takes ties and rounding for right.
func TestMaterializedViewsAreVerified(t *testing.T) {
	onAnyStock(t, func(s stockLog) {
		var tied []stockRow
		for id := range 20 {
			tied = append(tied, stockRow{"id": 30 - id, "n": 100, "ratio": 0.1 * float64(id*id), "price": "0.10"})
		}
		s.add(stockChange{"items": tied})
		sink := s.caughtUp(s.file("", byGroup,
			"some_three: SELECT id AS id FROM items WHERE n = 100 ORDER BY n DESC LIMIT 3",
			"rounded: SELECT n AS n, sum(ratio) AS ratios, avg(price) AS price FROM items GROUP BY n"))
		require.Empty(s, s.wrong(sink))
		require.Equal(s, "11, 12, 13", s.ask("SELECT * FROM some_three ORDER BY 1"))

		s.exec("UPDATE items__v1 SET n = 6 WHERE id = 1", "UPDATE items__v1 SET n = 99 WHERE id = 11")
		checks, err := sink.VerifyWith(s.Context(), s.client, VerifyOptions{})
		require.NoError(s, err)
		views := checks[len(checks)-3:]
		require.Equal(s, Verified{Check: "view by_group", Rows: 2, Wrong: []string{
			"row name a, total 5 is not in the result of the SELECT", "row name a, total 6 is missing",
		}}, views[0])
		require.Contains(s, views[1].Wrong, "row id 11 is not in the result of the SELECT")
		require.NotEmpty(s, views[2].Wrong)

		require.NoError(s, sink.Rematerialize(s.Context()))
		require.Equal(s, "a 6, b 7", s.ask(byGroups))
		require.Len(s, s.wrong(sink), 2, "only the rows of the table are left")
	})
}

func TestMaterializedViewsInADryRun(t *testing.T) {
	onAnyStock(t, func(s stockLog) {
		sink := s.caughtUp(s.file("", byGroup))
		s.add(stockChange{"items": {{"id": 3, "g": 1, "n": 10}}, "drop_tags": {{"name": "b"}}})
		rows, err := sink.DryRun(s.Context(), s.client, 0, 1, 1)
		require.NoError(s, err)
		columns := []string{"name", "total"}
		require.ElementsMatch(s, []Difference{
			{"by_group", columns, []string{"a", "5"}, []string{"a", "15"}}, {"by_group", columns, []string{"b", "7"}, nil},
		}, rows[2:])
		require.Equal(s, "a 5, b 7", s.ask(byGroups))
	})
}
