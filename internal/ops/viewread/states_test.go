package viewread_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/memlog"
	"github.com/waltz-log/waltz/internal/ops/viewread"
	"github.com/waltz-log/waltz/waltz"
)

const seats = `
sink: seats
source: { headers: [1], record: { seat: text, note: text } }
views:
  - table: taken
    key: { seat: d.seat }
    set: { note: d.note }
    insert_only: true
`

func requireUnfit(t *testing.T, r *viewread.Reader, view, why string) {
	t.Helper()
	_, err := r.Read(t.Context(), viewread.Query{View: view, Decision: true})
	require.ErrorIs(t, err, viewread.ErrUnfit)
	require.ErrorContains(t, err, why)
}

func TestIncompleteViewsAreUnfit(t *testing.T) {
	t.Parallel()
	for why, file := range map[string]string{
		"dead letters":      seats + "errors: dead_letter",
		"wait behind one":   seats + "errors: quarantine_key",
		"has skipped":       seats + "errors: { data: skip, i_know_this_loses_data: true }",
		"before 0:2":        strings.Replace(seats, "headers:", "start: 2, headers:", 1),
		"transaction 0:1 (": seats,
	} {
		t.Run(why, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, sqliteFile(t), 2)
			f.add(0, `{"seat":"A1","note":"secret"}`)
			twice := f.add(0, `{"seat":"A1","note":"secret"}`)
			s := f.parse(file)
			f.run(s)
			r := f.reader(s)
			_, err := r.Wait(t.Context(), twice)
			if file == seats {
				require.ErrorIs(t, err, viewread.ErrStopped)
				_, err = r.Wait(t.Context(), viewread.Position{Partition: 1})
				require.ErrorIs(t, err, viewread.ErrStopped, "all partitions stop")
			} else {
				require.NoError(t, err)
			}
			page := read(t, r, viewread.Query{View: "taken"})
			require.Equal(t, viewread.Incomplete, page.State)
			require.NotContains(t, page.Reason, "secret")
			requireUnfit(t, r, "taken", why)
			letters, err := r.Letters(t.Context(), viewread.Position{}, twice)
			require.NoError(t, err)
			require.Len(t, letters, page.DeadLetters)
		})
	}
}

func TestViewsThatTheMarksDontDetermine(t *testing.T) {
	onFirst(t, func(t *testing.T, system, db string) {
		f := newFixture(t, db, 2)
		f.exec("CREATE TABLE outside (seat varchar(9))")
		now := map[bool]string{true: "datetime('now')", false: "now()"}[system == "sqlite"]
		s := f.parse(`
sink: holds
source: { record: { seat: text, until: timestamp } }
views:
  - { table: hold, key: { seat: d.seat }, max: { until: d.until } }
derived:
  - { view: pure, sql: "WITH h AS (SELECT * FROM hold) SELECT upper(seat) AS seat, count(*) AS n FROM h GROUP BY seat" }
  - { view: ticking, materialized: true, sql: "SELECT seat FROM hold WHERE until > ` + now + `", accept: [SINK063] }
  - { view: over_ticking, sql: SELECT * FROM ticking }
  - { view: timed, sql: SELECT seat FROM hold WHERE until > current_timestamp }
  - { view: joined, sql: "SELECT seat FROM hold WHERE EXISTS (SELECT 1 FROM outside)" }
  - { view: called, sql: "SELECT ` + map[bool]string{true: "rand", false: "random"}[system == "mariadb"] + `() AS x FROM hold" }`)
		f.add(0, `{"seat":"A1","until":"2999-01-01T00:00:00Z"}`)
		f.add(0, `{"seat":"A2","until":"2999-01-01T00:00:00Z"}`)
		f.add(1, `{"seat":"A2","until":"2999-01-01T00:00:00Z"}`)
		f.run(s)
		r := f.reader(s)
		require.Len(t, read(t, r, viewread.Query{View: "pure", After: f.end(), Decision: true}).Rows, 2)
		require.Len(t, read(t, r, viewread.Query{View: "hold", Where: where("seat", "A1"), Decision: true}).Rows, 1)
		for view, why := range map[string]string{
			"ticking": "present time", "over_ticking": "present time", "timed": "present time", "joined": "reads outside", "called": "calls rand",
		} {
			requireUnfit(t, r, view, why)
			require.Equal(t, viewread.Complete, read(t, r, viewread.Query{View: view}).State)
		}
		if system != "sqlite" { // it keeps one row for all partitions
			requireUnfit(t, r, "hold", "several partitions")
		}
	})
}

func TestMarksOfOtherLogs(t *testing.T) {
	t.Parallel()
	f := newFixture(t, sqliteFile(t), 2)
	f.add(0, `{"seat":"A1","note":""}`)
	last := f.add(0, `{"seat":"A2","note":""}`)
	s := f.parse(strings.Replace(seats, "headers:", "partitions: [0], headers:", 1))
	stop := f.run(s)
	q := viewread.Query{View: "taken", After: []viewread.Position{last}, Decision: true}
	require.Equal(t, []*waltz.ID{&last.ID, nil}, read(t, f.reader(s), q).Marks)
	_, err := f.reader(s).Wait(t.Context(), viewread.Position{Partition: 1})
	require.ErrorIs(t, err, viewread.ErrQuery)
	require.NoError(t, stop())

	with := func(log *memlog.Log) *viewread.Reader {
		return openReader(t, viewread.OfSink(s), viewread.Options{Log: log})
	}
	read(t, with(f.log.Restore("whole", last.ID, waltz.None)), q)
	for why, log := range map[string]*memlog.Log{"has lost": f.log.Restore("cut", 0, waltz.None), "was made from": memlog.New("other", 2)} {
		requireUnfit(t, with(log), "taken", why)
		_, err := with(log).Read(t.Context(), viewread.Query{View: "taken", After: q.After})
		require.ErrorIs(t, err, viewread.ErrOtherLog)
	}
	f.log.LoseEnd(0, 1)
	f.add(0, `{"seat":"A3","note":""}`)
	requireUnfit(t, f.reader(s), "taken", "has lost")

	captured := viewread.OfSink(s)
	captured.Captured = true
	requireUnfit(t, openReader(t, captured, viewread.Options{Log: f.log}), "taken", "captured")
}

func TestBrokenViews(t *testing.T) {
	onFirst(t, func(t *testing.T, system, db string) {
		f := newFixture(t, db, 1)
		fails := map[string]string{"sqlite": "json_extract(note, '$')", "postgresql": "CAST(note AS integer)", "mariadb": "9223372036854775806 + length(note)"}[system]
		s := f.parse(seats + `derived:
  - { view: kept, materialized: true, sql: "SELECT ` + fails + ` AS x, count(*) AS n FROM taken GROUP BY 1" }
  - { view: over_kept, sql: SELECT * FROM kept }
  - { view: computed, sql: "SELECT ` + fails + ` AS x FROM taken" }`)
		f.add(0, `{"seat":"A1","note":"1"}`)
		f.run(s)
		r := f.reader(s)
		require.Len(t, read(t, r, viewread.Query{View: "over_kept", After: f.end()}).Rows, 1)
		f.add(0, `{"seat":"A2","note":"secret"}`)
		for _, view := range []string{"kept", "over_kept", "computed"} {
			_, err := r.Read(t.Context(), viewread.Query{View: view, After: f.end()})
			require.ErrorIs(t, err, viewread.ErrBroken, view)
			require.NotContains(t, err.Error(), "secret")
			requireUnfit(t, r, view, "broken")
		}
		require.Len(t, read(t, r, viewread.Query{View: "taken", Decision: true}).Rows, 2)
		views, err := r.Views(t.Context())
		require.NoError(t, err)
		require.Len(t, views, 4)
	})
}

func TestFollower(t *testing.T) {
	t.Parallel()
	f := newFixture(t, sqliteFile(t), 1)
	s := f.parse(seats)
	r := f.reader(s)
	follower, other := r.Follow("taken"), r.Follow("nothing")
	defer follower.Close()
	defer other.Close()
	_, err := follower.Next(t.Context())
	require.ErrorIs(t, err, viewread.ErrNoVersion)
	require.NoFileExists(t, strings.TrimPrefix(f.db, "sqlite://"))
	next := func() viewread.Status {
		t.Helper()
		status, err := follower.Next(t.Context())
		require.NoError(t, err)
		return status
	}
	stop := f.run(s)
	require.Equal(t, waltz.None, *next().Marks[0])
	_, err = other.Next(t.Context())
	require.ErrorIs(t, err, viewread.ErrNoView)

	for i, seat := range []string{"A1", "A2", "A3"} {
		at := f.add(0, `{"seat":%q,"note":""}`, seat)
		for *next().Marks[0] < at.ID { // the start of the sink may be a change, too
		}
		page := read(t, r, viewread.Query{View: "taken"})
		require.Len(t, page.Rows, i+1)
	}

	// Another kind moves the mark, but is no change. A shared page has the new mark.
	at := viewread.Position{ID: f.log.Append(0, waltz.Transaction{Header: 2})}
	_, err = r.Wait(t.Context(), at)
	require.NoError(t, err)
	require.Equal(t, at.ID, *read(t, r, viewread.Query{View: "taken"}).Marks[0])
	brief, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err = follower.Next(brief)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	_, err = r.Wait(brief, viewread.Position{ID: at.ID + 1})
	require.ErrorIs(t, err, viewread.ErrBehind)

	// A shared page is never older than the read, even if the watcher has not seen the change yet.
	require.NoError(t, stop())
	read(t, r, viewread.Query{View: "taken"})
	f.exec("DELETE FROM taken__v1", "UPDATE waltz_high_water_marks SET high_water_mark = high_water_mark + 1, applied = applied + 1")
	require.Empty(t, read(t, r, viewread.Query{View: "taken"}).Rows)
	next()
	require.NoError(t, s.Pause(t.Context(), true))
	for !strings.Contains(next().Reason, "paused") {
	}

	require.NoError(t, os.Rename(strings.TrimPrefix(f.db, "sqlite://"), strings.TrimPrefix(f.db, "sqlite://")+".old"))
	_, err = follower.Next(t.Context())
	require.ErrorIs(t, err, viewread.ErrNoVersion)
	require.NoError(t, r.Close())
	_, err = follower.Next(t.Context())
	require.ErrorIs(t, err, viewread.ErrClosed)
}

func TestSlowReadsEnd(t *testing.T) {
	onFirst(t, func(t *testing.T, _, db string) {
		f := newFixture(t, db, 1)
		from := "taken"
		for i := range 12 {
			from += fmt.Sprintf(" JOIN taken t%d ON t%[1]d.seat <> taken.note", i)
		}
		s := f.parse(seats + "derived: [{ view: endless, sql: 'SELECT count(*) AS n FROM " + from + "' }]")
		f.run(s)
		for i := range 20 {
			f.add(0, `{"seat":"A%d","note":""}`, i)
		}
		_, err := f.reader(s).Wait(t.Context(), f.end()...)
		require.NoError(t, err)
		r := openReader(t, viewread.OfSink(s), viewread.Options{Timeout: 100 * time.Millisecond})
		_, err = r.Read(t.Context(), viewread.Query{View: "endless"})
		require.ErrorIs(t, err, viewread.ErrSlow)
	})
}

// A file may be ahead of the active version, and have a decimal where that has a string.
func TestStringsStayStringsUnderAnotherFile(t *testing.T) {
	onEach(t, func(t *testing.T, _, db string) {
		const text = "sink: codes\nsource: { record: { code: %q } }\nviews: [ { table: codes, key: { code: d.code }, count: times } ]"
		f := newFixture(t, db, 1)
		f.run(f.parse(fmt.Sprintf(text, "text(20)")))
		f.add(0, `{"code":"12"}`)
		f.add(0, `{"code":"12.0"}`)
		r := f.reader(f.parse(fmt.Sprintf(text, "decimal(12,2)")))
		page := read(t, r, viewread.Query{View: "codes", Where: where("code", "12"), After: f.end()})
		require.Equal(t, []string{`{"code":"12","times":1}`}, texts(page.Rows))
	})
}
