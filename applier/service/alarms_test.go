package service_test

import (
	"context"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/ops/viewedit"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/waltz"
)

// acceptAlarm waits until the status is bad for an alarm of the highest version, and ends that as waltz view accept does.
func (s site) acceptAlarm(text string) {
	s.t.Helper()
	raised := func() bool {
		return strings.Contains(statustest.Inspect(s.t, s.address), "bad: An instance has found that "+text)
	}
	s.eventually(raised)

	survey, err := servicedb.Find(s.t.Context(), s.address)
	require.NoError(s.t, err)
	require.NoError(s.t, viewdb.With(survey.Versions[len(survey.Versions)-1].Place.Address, func(db viewdb.DB) error {
		_, err := viewedit.Accept(s.t.Context(), db, viewstate.Service(s.Name), "the test", "checked")
		return err
	}))
	require.False(s.t, raised())
}

func TestAMisplacedEntityRaisesAnAlarm(t *testing.T) {
	t.Parallel()
	onEachSystem(t, 2, func(t *testing.T, s site) {
		s = s.tables("CREATE TABLE IF NOT EXISTS purses (id VARCHAR(40) PRIMARY KEY, balance INT NOT NULL)")
		kind := service.On("funded", none[funded], service.Changes(purses, purseOf))
		for p := range waltz.Partition(2) {
			s.raw(p, "funded", `{"Wallet":"a","Amount":1}`, waltz.LockName("purse").Text("a"))
		}

		imported := s.start(kind.AcceptUnlocked())
		imported.put()
		require.NotContains(t, imported.logged(), "no lock has protected")

		s = s.emptied()
		s.start(kind)
		s.acceptAlarm("transaction 0 of partition")
	})
}

func TestADecisionFailsOnAnEntityWithAnUndeclaredWriter(t *testing.T) {
	t.Parallel()
	total := service.NewEntity("total", func(ctx context.Context, v service.View, _ int) (n int, err error) {
		return n, v.QueryRow(ctx, `SELECT coalesce(sum(balance), 0) FROM wallets`).Scan(&n)
	}).Together()
	decide := func(d *service.Decision) error {
		n, _ := total.Read(d, 0)
		return putIf(d, n == 0, sale{"A1", 1})
	}
	s := onSQLite(t, 1)
	r := s.start(onSale, onFunded)
	r.put(funded{"a", 0})
	require.ErrorContains(t, r.do(decide), `the entity total reads the table wallets, which the kind "funded" changes`)
	require.NoError(t, r.stop())

	declared := service.On("funded", none[funded], service.Changes(total, func(funded) int { return 0 }))
	require.NoError(t, s.version(2).fenced(1).start(onSale, onFunded, declared).do(decide))
}

func TestAServiceThatCantRecordSpellingsIsRefused(t *testing.T) {
	t.Parallel()
	s := newSite(t, "postgresql", 1)
	s.execAll("CREATE TABLE purses (id CHAR(40) PRIMARY KEY, balance INT NOT NULL)")
	kind := fundedOn(purses)
	require.NoError(t, service.Migrate(t.Context(), s.Options, kind))
	table := s.sql("SELECT tablename FROM pg_tables WHERE tablename LIKE 'waltz_spellings%'")[0]
	u, err := url.Parse(s.address)
	require.NoError(t, err)
	role := "speller_" + strings.TrimPrefix(u.Path, "/")
	s.execAll("CREATE ROLE "+role+" LOGIN PASSWORD 'p'", "GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO "+role,
		"REVOKE ALL ON "+table+" FROM "+role)
	u.User = url.UserPassword(role, "p")
	s.Database = postgres.At(u.String())
	s.Tune = func(o *applier.Options) { o.Migrate = applier.MigrateCheck }

	s.refuses("can't record the spellings in "+table, kind)

	s.execAll("GRANT SELECT, INSERT, UPDATE ON " + table + " TO " + role)
	s.start(kind).put(funded{"a", 1})
}
