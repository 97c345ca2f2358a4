package sinks

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/sql/rowdiff"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

const movingFile = `
sink: mirror
source: { changes: { format: debezium, missing: erase } }
views: [{ table: item, mirror: true, key: [id], columns: { id: int64, name: text } }]
derived: [{ view: names, materialized: true, sql: "SELECT id, name FROM item" }]`

// moveEvents expands words such as c1a, d1a and u1a2a: an operation, and the keys and names of its rows.
// A | begins another transaction of the source.
func moveEvents(words string, positions bool) (events []string) {
	for transaction, part := range strings.Split(words, "|") {
		for word := range strings.FieldsSeq(part) {
			row := func(at int) string { return fmt.Sprintf(`{"id":%c,"name":"%c"}`, word[at], word[at+1]) }
			before, after := row(1), row(len(word)-2)
			switch word[0] {
			case 'c':
				before = "null"
			case 'd':
				after = "null"
			}
			event := debeziumEvent(word[:1], before, after)
			source := fmt.Sprintf(`"txId":%d,`, transaction)
			if positions {
				source += fmt.Sprintf(`"lsn":%d,`, 1+len(events))
			}
			events = append(events, strings.Replace(event, `"table"`, source+`"table"`, 1))
		}
	}
	return events
}

func TestMirrorKeepsRowsThatShareAKeyForAMoment(t *testing.T) {
	t.Parallel()
	for words, want := range map[string]string{
		"c1a c2b | d1a c2a d2b c3b":                 "2a 3b",
		"c1a c2b | u1a2a u2b3b":                     "2a 3b",
		"c1a c2b | d1a c2a d2b c1b":                 "1b 2a",
		"c1a c2a | d1a c2a d2a c3a":                 "2a 3a", // only the key tells them apart
		"c1a c2b | d1a c2a d2b c3b | d2a":           "3b",
		"c1a c2b | d1a c2a d2b c3b d1a c2a d2b c3b": "2a 3b", // delivered twice
		"c1a | d1a c2a d2a c3a":                     "3a",    // one row moves twice
		"c1a | d1_ c2a d1_ c2a d2_ c3a":             "3a",    // and deletes have defaults instead of values
		"c1a c2a | d1a c2a | d2b":                   "",      // a snapshot had the row already, and a migration has changed it
	} {
		w := newWorkbench(t, "sqlite://"+t.TempDir()+"/r.db")
		s := w.sink(movingFile)
		w.apply(s, moveEvents(words, false)...)
		rows, err := s.Rows(t.Context(), "names")
		require.NoError(t, err)
		var applied []string
		for _, r := range rows.Rows {
			applied = append(applied, r[0].Text+r[1].Text)
		}
		require.ElementsMatch(t, strings.Fields(want), applied, words)
		require.Empty(t, replayMoves(t, s, moveEvents(words, false), want), words)
	}
}

// replayMoves returns how the rows that some events leave differ from those of want, such as "2a 3b". At each "", the
// sink restarts, and recalls two events.
func replayMoves(t *testing.T, s *Sink, events []string, want string) []string {
	replay := tables.NewReplay(s.spec.layout(sqldialect.SQLite, 1), 1<<20)
	defer replay.Close()
	e := s.spec.rules.Evaluator()
	changesOf := func(event string) []rules.Change {
		changes, err := e.Changes(rules.Transaction{Data: []byte(event)})
		require.NoError(t, err)
		return changes
	}
	for i, event := range events {
		if event == "" {
			e = s.spec.rules.Evaluator()
			changesOf(events[i-2])
			changesOf(events[i-1])
			continue
		}
		for _, c := range changesOf(event) {
			require.NoError(t, replay.Add(tables.Origin{}, &c))
		}
	}

	stored := func(each func(rowdiff.Row) error) error {
		for word := range strings.FieldsSeq(want) {
			id, err := strconv.ParseInt(word[:1], 10, 64)
			require.NoError(t, err)
			require.NoError(t, each(rowdiff.Row{{Int: id}, {Text: word[1:]}}))
		}
		return nil
	}
	result, _, err := replay.Compare(t.Context(), s.spec.rules.Views[0], stored, nil)
	require.NoError(t, err)
	return result.Lines()
}

func TestMovesMayBeDeliveredAgain(t *testing.T) {
	t.Parallel()
	s := newWorkbench(t, "sqlite://"+t.TempDir()+"/r.db").sink(movingFile)
	for words, want := range map[string]string{
		"c1a c2b | d1a c2a d2b c3b | d3b c4b d2a c3a": "3a 4b",
		"c1a c2a | d1a c2a d2a c3a | d2a":             "3a",
		"c1a c2a | d1a c2a d2a c1a":                   "1a 2a",
		"c1a c2b | u1a2a u2b3b":                       "2a 3b",
		"c1a | d1a c2a d2a c3a d3a c2a d2a":           "",
		"c1a | c2a d1a d2a":                           "",
		"c1a c2a | d1a c0a d2a c1a d0a c2a":           "1a 2a",
	} {
		events := moveEvents(words, true)
		for stop := range len(events) + 1 {
			for again := range stop + 1 {
				wrong := replayMoves(t, s, slices.Concat(events[:stop], events[again:]), want)
				assert.Empty(t, wrong, "%s: from %d back to %d", words, stop, again)
			}
		}
	}
	events := moveEvents("c1a c2b | d1a c8a d2b c9b d8a c2a d9b c3b", true)
	assert.Empty(t, replayMoves(t, s, slices.Concat(events[:6], []string{""}, events[2:]), "2a 3b"))
}

func TestMirrorRecallsMovesAfterARestart(t *testing.T) {
	t.Parallel()
	client := waltztest.New(t, 1).Client()
	var last waltz.Committed
	for _, event := range moveEvents("c1a c2b | d1a c2a d2b", true) {
		last.Data = []byte(event)
		var err error
		last.ID, err = client.Append(t.Context(), 0, waltz.Transaction{Data: last.Data})
		require.NoError(t, err)
	}
	s := mirrorOf(t, "changes: { format: debezium, missing: erase }", "mirror: true, columns: { id: int64 }")
	changesOf := evaluators(t.Context(), s.spec.rules, nil, applier.FromClient(client))
	for range 2 {
		changes, err := changesOf(last)
		require.NoError(t, err)
		require.Empty(t, changes)
	}
}
