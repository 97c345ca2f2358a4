package sinks

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// recompiled is byGroup with other steps, as a later release may compile it.
var recompiled = strings.Replace(byGroup, "GROUP BY", "WHERE i.id > 0 GROUP BY", 1)

// asOfEarlierRelease takes the number of the compiler out of the stored plan.
func (s stockLog) asOfEarlierRelease() {
	s.exec("UPDATE " + s.steps()[0][:len("waltz_0123456789")] + ` SET plan = replace(plan, '"compiler"', '"unknown"')`)
}

// continues checks that a sink warns twice, at two starts, and keeps the view by_group.
func (s stockLog) continues(head, view string) {
	s.Helper()
	var said bytes.Buffer
	for range 2 {
		sink := s.file(head, view)
		sink.spec.db.log = slog.New(slog.NewTextHandler(&said, nil))
		s.add(stockChange{"items": {{"id": 3, "g": 1, "n": 10}}})
		s.caughtUp(sink)
	}
	require.Equal(s, 2, strings.Count(said.String(), "as an earlier release has compiled them"), said.String())
	sink := s.file(head, view)
	require.NoError(s, sink.Check(s.Context(), 2))
	require.NoError(s, sink.Materialize(s.Context()))
	require.Error(s, sink.Rematerialize(s.Context()))
	require.Equal(s, "a 15, b 7", s.ask(byGroups))
	rows, err := sink.Rows(s.Context(), "by_group")
	require.NoError(s, err)
	require.Len(s, rows.Rows, 2)
}

func (s stockLog) refusesToStart(message, head string, views ...string) {
	s.Helper()
	_, err := s.file(head, views...).Open(s.Context(), s.client, applier.Options{})
	require.ErrorContains(s, err, message)
}

func TestAnUpgradeWithTablesOfYourOwn(t *testing.T) {
	const isolating = `target: { db: "sqlite:///nowhere.db", tables: external }`
	const external = isolating + "\nerrors: { views: fail }"
	s := newStockLog(newReport(t, "sqlite://"+t.TempDir()+"/view.db"))
	first := s.file(external, byGroup)
	execute(t, s.db, migrationOf(t, first, 2))
	s.caughtUp(first)
	s.refusesToStart("SINK040", external, recompiled)

	s.asOfEarlierRelease()
	s.continues(external, recompiled)
	s.refusesToStart("SINK040", external, recompiled, highest)
	s.refusesToStart("SINK040", isolating, recompiled)
}

// The third compiler gives new steps to views that embed a value of json_each.
func TestAnUpgradeWithTablesOfYourOwnAndIsolatedViews(t *testing.T) {
	const head = `target: { db: "sqlite:///nowhere.db", tables: external }`
	s := newStockLog(newReport(t, "sqlite://"+t.TempDir()+"/view.db"))
	first := s.file(head, byGroup)
	execute(t, s.db, migrationOf(t, first, 2))
	s.caughtUp(first)

	s.refusesToStart("SINK040", head, recompiled)
	s.continues(head, strings.Replace(byGroup, "GROUP BY", ", json_each('[1]') x WHERE json_array(x.value) <> '' GROUP BY", 1))
}

func TestACorrectionOfJSONWaitsForAUserWhoMayFillTheView(t *testing.T) {
	t.Parallel()
	const view = "lists: SELECT json_array(g > 1) AS doc FROM items GROUP BY g > 1"
	s := newStockLog(newReport(t, servers.MariaDB(t).NewDatabase(t)))
	earlier := s.file("", view)
	l := earlier.spec.layout(s.dialect(), 2)
	catalog := l.Catalog()
	catalog.Uncorrected = true
	plan, _ := ivm.Compile(catalog)
	plan.Isolate()
	*l.ViewPlan() = *plan
	s.caughtUp(earlier)

	restricted := s
	_, restricted.report = s.user("SELECT, INSERT, UPDATE, DELETE")
	restricted.caughtUp(restricted.file("", view))
	require.Equal(t, "[0], [1]", s.ask("SELECT doc FROM lists ORDER BY 1"))

	s.caughtUp(s.file("", view))
	require.Equal(t, "[false], [true]", s.ask("SELECT doc FROM lists ORDER BY 1"))
}

func TestAnUpgradeThatIsRefused(t *testing.T) {
	testrun.Long(t)
	onServers(t, func(r report) {
		s := newStockLog(r)
		s.caughtUp(s.file("", byGroup))
		s.asOfEarlierRelease()
		restricted := s
		_, restricted.report = s.user("SELECT, INSERT, UPDATE, DELETE")
		restricted.continues("", recompiled)
		if s.on("postgres") { // a reader's view needs the old type of a column
			s.exec("CREATE VIEW mine AS SELECT total % 2 AS odd FROM by_group")
			s.continues("", strings.Replace(byGroup, "sum(i.n)", "CAST(sum(i.n) AS text)", 1))
		}
	})
}
