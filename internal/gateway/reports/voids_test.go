package reports_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/gateway/reports"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestAnAppliedVoidTransactionRefusesDecisions(t *testing.T) {
	testrun.Also(testrun.OnPostgreSQL, testrun.OnMySQL)
	t.Parallel()
	t.Run("sqlite", func(t *testing.T) { checkAppliedVoid(t, sqliteFile(t)) })
	t.Run("postgresql", func(t *testing.T) { checkAppliedVoid(t, servers.PostgreSQL(t).NewDatabase(t)) })
	t.Run("mariadb", func(t *testing.T) { checkAppliedVoid(t, servers.MariaDB(t).NewDatabase(t)) })
}

func checkAppliedVoid(t *testing.T, db string) {
	log := waltztest.New(t, 1)
	s := newShop(t, log.Client(), db)
	s.run()
	a := s.serve(reports.Options{})
	declareVoid := func(id waltz.ID) string {
		record := log.Append(0, void.Transaction(&log.All(0)[id], "sold", "a mistake", "a test"))
		return fmt.Sprint(totals, "?for=decision&after=0:", record)
	}
	s.sell("tea", 2)
	a.refused(totals+"?for=decision&after="+s.append(`{"Item":"tea","Pieces":"many"}`), "409 not-for-decisions", "dead letters")

	a.get(declareVoid(1))
	a.refused(declareVoid(0), "409 not-for-decisions", "transaction 0:0, which is void now")

	a.get(totals)
	rebuilt := newShop(t, s.client, sqliteFile(t))
	rebuilt.run()
	page := rebuilt.serve(reports.Options{}).get(totals + "?for=decision&after=" + s.sell("cup", 1))
	require.JSONEq(t, `[{"item": "cup", "pieces": 1, "shelf": null}]`, string(page.Rows))
}
