package service_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/reports"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// planText returns a plan in one line.
func (s site) planText(events ...service.Event) string {
	s.t.Helper()
	plan, err := service.Plan(s.t.Context(), s.Options, events...)
	require.NoError(s.t, err)
	return strings.Join(strings.Fields(plan.String()), " ")
}

func TestADecisionOnAReportNeedsTheLockOfAParent(t *testing.T) {
	t.Parallel()
	counts := service.NewReport[struct{ N int64 }]("counts", reports.Select(`SELECT count(*) AS n FROM reservations`))
	events := []service.Event{onReserved, counts.Event()}
	reserve := func(s *service.Service, parent, put bool) func(*service.Decision) error {
		return func(d *service.Decision) error {
			if parent {
				rowOf(d, halls, "blue")
			}
			if _, err := counts.Get(d.Context(), s, ""); err != nil {
				return err
			}
			return putIf(d, put, reservation{1, "blue"})
		}
	}
	const message = "after Report.Get of counts, and no lock protects the result"
	s := onSQLite(t, 1)
	r := s.start(events...)
	require.NoError(t, r.do(reserve(r.Service, true, true)))
	require.ErrorContains(t, r.do(reserve(r.Service, false, true)), message)
	require.Equal(t, service.CodeDeclined, r.CodeOf(r.do(reserve(r.Service, false, false))))
	require.NoError(t, r.do(reserve(r.Service, true, true)))
	require.ErrorContains(t, r.do(func(d *service.Decision) error {
		r.rows(1, `SELECT 1`) // with another context
		return d.Put(reservation{1, "blue"})
	}), "after Service.Read,")
	require.Len(t, s.log.All(0), 2)

	box := service.NewSandbox(events...)
	_, err := box.When(reserve(nil, false, true))
	require.ErrorContains(t, err, message)
	_, err = box.When(reserve(nil, true, true))
	require.NoError(t, err)
}

func TestADecisionOnAnUnlockedGetFails(t *testing.T) {
	t.Parallel()
	byOwner := service.NewTable[string, wallet]("wallets").PartitionBy(func(owner string) string { return owner })
	onFunded := service.Apply("funded", func(w *service.Writes, f funded) { byOwner.Put(w, f.Wallet, wallet{f.Amount}) }, byOwner)
	s := onSQLite(t, 2)
	r := s.start(onFunded)
	other := s.emptied().named("other").start(onFunded)
	after := func(get func(d *service.Decision)) error {
		return r.do(func(d *service.Decision) error {
			rowOf(d, byOwner, r.keyIn(0))
			get(d)
			return d.Put(funded{r.keyIn(0), 1})
		})
	}
	require.NoError(t, after(func(*service.Decision) { byOwner.Get(t.Context(), r.Service, r.keyIn(0)) }))
	require.ErrorContains(t, after(func(*service.Decision) { byOwner.Get(t.Context(), r.Service, r.keyIn(1)) }), "Table.Get of wallets in another partition")
	require.ErrorContains(t, after(func(d *service.Decision) { byOwner.Get(d.Context(), other.Service, r.keyIn(0)) }), "in another service")
}

var fundedInSQL = service.On("funded", func(context.Context, service.Tx, funded) error { return nil }, service.ChangesNothing[funded]())

func TestASecondPutFailsWithOwnSQL(t *testing.T) {
	twice := func(d *service.Decision) error {
		d.Put(funded{"a", 1})
		return d.Put(funded{"a", 2})
	}
	box := service.NewSandbox(fundedInSQL)
	_, err := box.When(twice)
	require.ErrorContains(t, err, "can commit only one transaction")
}

func TestDecideRefusesTheKeyOfAnotherService(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	post := s.start(onParcelSent)
	require.False(t, post.importParcel("", "17"))
	require.True(t, post.importParcel("", "17"))
	_, err := s.emptied().named("bank").start(bank...).Decide(t.Context(), "17", func(d *service.Decision) error { return d.Put(funded{"a", 1}) })
	require.ErrorIs(t, err, service.ErrKeyReused)
}

func TestASetDoesNotDeclineWhatAnotherSetMayHaveDone(t *testing.T) {
	t.Parallel()
	r := onSQLite(t, 2).only(1).start(onParcelSent)
	_, _, err := service.Do(t.Context(), r.Service, service.Request{Key: "a"}, func(*service.Decision) (parcelSent, error) { return parcelSent{}, errNo })
	require.Equal(t, service.CodeUnknown, r.CodeOf(err))
	require.ErrorContains(t, err, "read a row first")
}

func TestAnUntaggedSecretIsRefusedBeforeTheTakeover(t *testing.T) {
	t.Parallel()
	type login struct {
		Password      string `waltz:"secret"`
		PageToken     string `waltz:"notsecret"`
		ResetPassword bool
		Cards         []struct{ CVV string }
		Next          *login
	}
	s := onSQLite(t, 1).fenced(1)
	opened, err := service.Open(t.Context(), s.Options, bank...)
	require.NoError(t, err)
	service.Handle(opened, func(*service.Decision, login) error { return errNo })
	ctx, cancel := context.WithTimeout(t.Context(), waitMax)
	defer cancel()
	require.ErrorContains(t, opened.Run(ctx), "a secret in Cards.CVV, and")
	require.Empty(t, s.log.All(0))
}

func TestAnUntaggedNullTypeIsRefused(t *testing.T) {
	t.Parallel()
	type untagged struct{ Paid sql.NullBool }
	type tagged struct {
		Paid sql.NullBool `waltz:"notnull"`
	}
	before := service.NewTable[string, untagged]("bills")
	after := service.NewTable[string, tagged]("bills")
	old := service.Apply("funded", func(w *service.Writes, f funded) { before.Put(w, f.Wallet, untagged{}) }, before)
	s := onSQLite(t, 1)
	s.refuses(`waltz:"notnull"`, old)
	r := s.start(service.Apply("funded", func(w *service.Writes, f funded) { after.Put(w, f.Wallet, tagged{}) }, after))
	r.put(funded{"a", 1})
	require.Equal(t, []string{"a"}, r.rows(1, `SELECT id FROM bills`))
}

func TestOwnSQLMustNotDependOnTheZoneOfTheServer(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := newSite(t, "postgresql", 1)
	alter := fmt.Sprintf(`ALTER DATABASE %q SET timezone = 'Asia/Tokyo'`, s.sql(`SELECT current_database()`)[0])
	require.NoError(t, sqldb.Exec(t.Context(), s.address, alter))
	s.refuses("or timezone=Asia/Tokyo", fundedInSQL)
	s.Database = postgres.At(s.address + "&timezone=Asia/Tokyo")
	s.start(fundedInSQL)
}

func TestTheLocksOfWaltzsOwnToolsBlockNothing(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	r := s.start(bank...)
	s.raw(0, "visited", "{}", waltz.LockName("waltz import x").ID(0), waltz.LockName(txn.BookkeepingLock).ID(0))
	require.NoError(t, r.Log().DeclareKinds(t.Context(), "waltz.capture.shop.commit"))
	s.raw(0, "waltz.capture.shop.commit", "{}", waltz.LockName("waltz.capture").Text("shop"))
	s.log.Append(0, waltz.Transaction{Header: 7, Locks: waltz.TraceContext{}.Locks()})
	s.raw(0, "viewed", "{}", waltz.LockName(txn.FingerprintLock).ID(0), waltz.LockName("the request of a context").ID(7))
	r.put(funded{"a", 1})
	require.Equal(t, []string{"a|1"}, r.rows(2, allWallets))
}

func TestAKindThatIsSkippedLaterRefusesNoRestart(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	old := s.start(bankWith(service.Ignore("held"))...)
	s.raw(0, "held", "{}", waltz.LockName("wallets").Text("a"))
	old.put(funded{"b", 1})
	s.functionsFit(bank...)
	require.Contains(t, s.findingsAt("warning", bank...), "have skipped")
}

// asLeftByEdition1 takes from the record that a start has searched for skipped kinds.
func (s site) asLeftByEdition1() {
	s.execAll(`UPDATE waltz_service_records SET record = replace(record, '"kinds_checked":true', '"kinds_checked":false')`)
}

func TestAPlanNamesTheRulesThatEdition1HasOnlyWarnedOf(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.after(bank, funded{"a", 1})
	s.asLeftByEdition1()
	s.execAll(`UPDATE waltz_service_records SET record = replace(record, '"kinds_checked"', '"violations":{"Put twice":"2027-01-01"},"kinds_checked"')`)

	require.Contains(t, s.planText(bank...), "unless it was corrected since 2027-01-01, this fails now: Put twice")
}

func TestAStartAsksAboutSkippedKindsOnce(t *testing.T) {
	t.Parallel()
	onAnySystem(t, 2, func(t *testing.T, s site) {
		row := waltz.LockName("wallets").Text("a")
		s.raw(0, "noted", "{}")
		s.raw(1, "held", "{}", row)
		events := bankWith(service.Ignore("held"))
		require.NoError(t, s.log.Client().DeclareKinds(t.Context(), "held"))
		s.after(events, funded{"a", 1})
		s.asLeftByEdition1()
		require.Contains(t, s.planText(bank...), `Ignore("held")`)
		s.refuses(`Ignore("held")`, bank...)
		s.version(2).refuses(`Ignore("held")`, bank...)

		require.Equal(t, []string{"a|1"}, s.emptied().start(events...).rows(2, allWallets))
		s.raw(0, "noted", "{}", row)
		s.after(events)
		require.NotContains(t, s.planText(events...), "have skipped")
		r := s.start(events...)
		r.put(funded{"b", 1})
		require.Equal(t, service.CodeUnavailable, r.CodeOf(r.tryPut(funded{"a", 1})))
	})
}
