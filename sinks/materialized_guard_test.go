package sinks

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/migrations"
)

// upsertGuard matches what the upserts of earlier releases lack, on MySQL and on SQLite.
var upsertGuard = regexp.MustCompile(`IF\(CAST\(.*? AS SIGNED\), (.*?), NULL\)|(ON CONFLICT) \(.*?\)`)

func TestAStoredPlanGetsGuardedUpsertsWithoutAFill(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	t.Parallel()
	onSystems(t, []string{"sqlite", "mariadb"}, func(t *testing.T, db string) {
		s := newStockLog(newReport(t, db))
		l := s.caughtUp(s.file("", highest)).spec.layout(s.dialect(), 2)
		plan := l.ViewPlan()
		stamp := upkeep.Stamp(plan)
		for _, step := range plan.Steps {
			for i, statement := range step.Merge {
				step.Merge[i] = ivm.SQL(upsertGuard.ReplaceAllString(string(statement), "$1$2"))
			}
		}
		require.NoError(t, l.Store().Save(t.Context(), sqltable.Standard(s.pool), plan))
		s.exec(fmt.Sprintf("UPDATE waltz_sinks SET fingerprint = replace(fingerprint, '%s', '%s')", stamp, upkeep.Stamp(plan)))
		s.exec("UPDATE " + plan.Result("highest") + " SET `max` = 99 WHERE g = 2") // a fill would undo this
		guarded := func() bool { return upsertGuard.MatchString(s.ask("SELECT plan FROM " + l.Store().Prefix)) }
		s.add(stockChange{"items": {{"id": 3, "g": 1, "n": 10}}})

		if s.on("mysql") { // a user who may not change the plan keeps the old one
			user, as := s.user("SELECT")
			tables := s.ask("SELECT table_name FROM information_schema.tables WHERE table_schema = database() AND table_name <> '" + migrations.LockTable + "'")
			for table := range strings.SplitSeq(tables, ", ") {
				s.exec("GRANT INSERT, UPDATE, DELETE ON " + table + " TO " + user)
			}
			s.caughtUp(stockLog{as, s.client}.file("", highest))
		}
		require.False(t, guarded())
		s.caughtUp(s.file("", highest))

		require.True(t, guarded())
		require.Equal(t, "1 10, 2 99", s.ask("SELECT * FROM highest ORDER BY 1"))
	})
}
