package editions

import (
	"database/sql"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// tipped is the kind paid in a release with more fields.
var tipped = waltz.NewKind[struct {
	entry
	Tip    int `json:"tip"`
	Unused int `json:"unused"`
}]("paid")

// outputOfStart returns the warnings of a release's Open.
func (s *site) outputOfStart(o applier.Options, handlers ...handler) string {
	s.t.Helper()
	in, err := s.open(o, handlers...)
	require.NoError(s.t, err)
	in.stop()
	return in.output.String()
}

func TestAReleaseWithoutAnAppliedFieldWarns(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, system string) {
		s := newSite(t, newDatabase(t, system))
		s.put(paid, 1)
		last := s.putJSON(paid, `{"amount":2,"tip":7}`)
		s.start(second(), on(tipped)).reaches(last).stop()

		output := s.outputOfStart(second(), on(paid))

		require.Regexp(t, `could not rebuild.*the field \\"tip\\" of the kind \\"paid`, output)
		require.NotContains(t, output, "unused")
		require.Empty(t, s.outputOfStart(second(), on(paid).ignoring("tip")))
		require.Empty(t, s.outputOfStart(second(), on(tipped)))
		require.Empty(t, s.outputOfStart(applier.Options{}, on(paid)), "a rebuild with edition 1 drops the field")
	})
}

func TestAReleaseWithoutAnAppliedKindWarns(t *testing.T) {
	t.Parallel()
	for _, edition := range []int{1, 2} {
		s := newSite(t, newSQLite(t))
		o := applier.Options{Edition: edition}
		s.start(o, on(paid), on(refunded)).reaches(s.put(paid, 1)).stop()
		require.Empty(t, s.outputOfStart(o, on(paid)), "no refund was applied")

		require.Regexp(t, `could not rebuild.*the kind \\"paid`, s.outputOfStart(o, on(refunded)))

		o.Ignore = []string{"paid"}
		require.Empty(t, s.outputOfStart(o, on(refunded)))
	}
}

func TestAViewWithoutARecordOfFieldsAssumesThoseOfItsRelease(t *testing.T) {
	t.Parallel()
	for name, fill := range map[string]func(*site, waltz.ID){
		"edition 1": func(s *site, id waltz.ID) { s.start(applier.Options{}, on(tipped)).reaches(id).stop() },
		"an earlier release of Waltz": func(s *site, id waltz.ID) {
			s.start(second(), on(tipped)).reaches(id).stop()
			s.exec(`DELETE FROM waltz_view_kinds WHERE fact <> 'handled'`)
			require.Empty(t, s.outputOfStart(second(), on(tipped)))
		},
	} {
		s := newSite(t, newSQLite(t))
		fill(s, s.putJSON(paid, `{"amount":2,"tip":7}`))

		require.Regexp(t, `could not rebuild.*tip`, s.outputOfStart(second(), on(paid)), name)
	}
}

func TestALateHandlerIsRefusedAfterThousandsOfSkippedKinds(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	for header := range 2000 {
		s.append(waltz.Transaction{Header: waltz.Header(1000 + header)})
	}
	last := s.put(refunded, 1)
	s.start(second(), on(paid)).reaches(last).stop()

	_, err := s.open(second(), on(paid), on(refunded))

	require.ErrorIs(t, err, applier.ErrLateHandler)
	require.ErrorContains(t, err, fmt.Sprint("0:", last))
	require.Empty(t, s.outputOfStart(second(), on(paid), on(waltz.NewKind[entry]("new"))))
	require.Empty(t, s.outputOfStart(second(), on(paid), on(refunded).fromNowOn()))
}

func TestAnUnknownFieldWaitsAfterHundredsOfIgnoredOnes(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	var ignored []string
	for i := range 300 {
		ignored = append(ignored, fmt.Sprint("k", i))
	}
	many := `{"amount":1,"` + strings.Join(ignored, `":1,"`) + `":1`
	s.putJSON(paid, many+`}`)
	id := s.putJSON(paid, many+`,"discount":30}`)

	in := s.start(second(), on(paid).ignoring(ignored...))

	require.Contains(t, in.waitsBefore(id), `"discount"`)
}

func TestOnlyAViewOfEditionOneLogsItsEdition(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	lines := func(o applier.Options) int {
		var out output
		o.Name = "books"
		o.Logger = slog.New(slog.NewTextHandler(&out, nil))
		view, err := sqlite.Open(t.Context(), s.client, s.db, o, on(paid).sqlite)
		require.NoError(t, err)
		in := &instance{view: view, t: t, output: &out}
		in.run().reaches(s.put(paid, 1)).stop()
		return strings.Count(out.String(), "edition 1")
	}

	require.Equal(t, 1, lines(applier.Options{}))
	require.Zero(t, lines(second()))
	require.Zero(t, lines(applier.Options{}.Hosted()))
}

func TestEditionOneIsARisk(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	for name, o := range map[string]applier.Options{"kinds": {}, "heartbeats": {NoKinds: true}} {
		s := newServedSite(t, newSQLite(t))
		if o.NoKinds {
			o.Heartbeat = &applier.Heartbeat{Dialect: migrations.SQLite, OpenDB: func() (*sql.DB, error) { return sqlite.OpenDB(s.db) }}
		}
		namesEdition := func() bool {
			out, _ := s.shell(`waltz status --strict --log "$LOG" --db "$DB"`) // the log has risks of its own
			return strings.Contains(out, "It has edition 1")
		}

		in := s.start(o, on(paid)).reaches(s.put(paid, 1))
		poll.Eventually(t, namesEdition, patience, time.Millisecond, name)
		s.status().TurnsGreen()

		in.stop()
		o.Edition = 2
		s.start(o, on(paid)).reaches(s.put(paid, 2))
		require.False(t, namesEdition(), name)
	}
}
