package service_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

type sale struct {
	Seat     string `waltz:"key"`
	Customer int64
}

var (
	sales    = service.NewTable[string, sale]("sales")
	onSale   = service.Apply("sold", func(w *service.Writes, s sale) { sales.Insert(w, s.Seat, s) }, sales)
	seatLock = waltz.LockName("sales").Text
)

func (r *running) requireBlocked(seat string) {
	r.t.Helper()
	_, err := sales.Get(r.t.Context(), r.Service, seat)
	require.ErrorAs(r.t, err, new(*txcontext.IncompleteError), seat)
	require.Equal(r.t, service.CodeUnavailable, r.CodeOf(r.tryPut(sale{seat, 99})), seat)
}

// readiness returns what Check says once the instance follows the log, and has caught up.
func (r *running) readiness() error {
	r.t.Helper()
	starting := func(p applier.PartitionStatus) bool { return p.State != applier.StateApplying }
	require.Eventually(r.t, func() bool { return !slices.ContainsFunc(r.Status(), starting) }, waitMax, time.Millisecond)
	require.NoError(r.t, r.CatchUp(r.t.Context()))
	return r.Check(r.t.Context())
}

// operate changes a dead letter of partition 0, as waltz dead does.
func (s site) operate(change func(driver.Letters, driver.Ref) error) {
	s.t.Helper()
	letters, err := sqldb.OpenLetters(s.t.Context(), s.address)
	require.NoError(s.t, err)
	defer letters.Close()
	rows, err := letters.Rows(s.t.Context(), s.Name)
	require.NoError(s.t, err)
	require.NoError(s.t, change(letters, rows[0].Ref))
}

func (s site) discard(id waltz.ID) {
	s.operate(func(l driver.Letters, r driver.Ref) error {
		_, err := l.Discard(s.t.Context(), r, id, "a mistake", "the test")
		return err
	})
}

func (s site) retry(id waltz.ID) {
	s.operate(func(l driver.Letters, r driver.Ref) error {
		_, err := l.Ask(s.t.Context(), r, id, id, "the test")
		return err
	})
}

func TestWhatCannotBeReadBlocksTheRowsOfItsLocks(t *testing.T) {
	onAnySystem(t, 1, func(t *testing.T, s site) {
		live := s.start(onSale)
		require.NoError(t, live.do(func(d *service.Decision) error { // the memory then knows that the seats are free
			return putIf(d, !sales.Has(d, "A1") && !sales.Has(d, "A2"), sale{"B1", 1})
		}))
		s.raw(0, "sold", `{"Seat":"A1","Customer":"17"}`, seatLock("A1"))
		s.raw(0, "sold", `{"seat_id":"A2","Customer":17}`, seatLock("A2"))
		s.raw(0, "sold", `{"Seat":"A1","Customer":18}`, seatLock("A1")) // waits behind the first
		live.requireBlocked("A1")
		live.requireBlocked("A2")
		live.put(sale{"B2", 2})
		require.NoError(t, live.readiness(), "a version that serves stays ready")
		require.Equal(t, 1, strings.Count(live.logged(), "which this service leaves out"), "each attempt is rolled back")

		restarted := s.start(onSale)
		restarted.requireBlocked("A1")
		require.NoError(t, restarted.readiness())
		require.Equal(t, []string{"1|dead|decode", "2|dead|decode", "3|held|"},
			s.sql(`SELECT transaction_id, state, error_code FROM waltz_dead_letters ORDER BY 1`))

		var listed []string
		missing, err := live.ReadIncomplete(t.Context(), func(ctx context.Context, v service.View) error {
			rows, err := v.Query(ctx, `SELECT seat FROM sales ORDER BY 1`)
			if err == nil {
				listed, err = linesOf(rows, 1)
			}
			return err
		})
		require.NoError(t, err)
		require.Equal(t, 3, missing)
		require.Equal(t, []string{"B1", "B2"}, listed)
	})
}

func TestADiscardFreesTheRowsOfItsLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		r := s.start(onSale)
		s.raw(0, "sold", `not JSON`, seatLock("A1"))
		r.requireBlocked("A1")
		s.discard(0)
		settle()
		r.put(sale{"A1", 1})
	})
}

// settle lets the virtual time pass in which an instance notices what an operator has done.
func settle() {
	time.Sleep(5 * time.Second)
	synctest.Wait()
}

func TestUnknownKindsWithLocks(t *testing.T) {
	s := onSQLite(t, 1)
	require.NoError(t, s.log.Client().DeclareKinds(t.Context(), "held"))
	strict := s.emptied()
	r := strict.start(onSale, service.Ignore("audited"))
	s.emptied().named("bank").after(bank, funded{"a", 1})
	s.raw(0, "viewed", `{}`)
	s.raw(0, "audited", `{}`, seatLock("A2"))
	s.raw(0, "held", `{"Seat":"A1"}`, seatLock("A1"))

	r.requireBlocked("A1")
	r.put(sale{"A2", 1})
	require.Equal(t, []string{"3|no handler"}, strict.sql(`SELECT transaction_id, error_code FROM waltz_dead_letters`))
	require.Contains(t, strict.sql(`SELECT error FROM waltz_dead_letters`)[0], `"held": the kind is neither declared nor ignored`)
	require.NoError(t, r.stop())

	// A retry applies it only once the program has the kind.
	strict.retry(3)
	r = strict.start(onSale, service.Ignore("audited"))
	r.put(sale{"A3", 1})
	r.requireBlocked("A1")
	require.NoError(t, r.stop())
	strict.retry(3)
	type held struct{ Seat string }
	onHeld := service.Apply("held", func(w *service.Writes, h held) { sales.Insert(w, h.Seat, sale{Seat: h.Seat}) }, sales)
	r = strict.start(onSale, onHeld, service.Ignore("audited"))
	r.put(sale{"A4", 1})
	require.Equal(t, []string{"A1", "A2", "A3", "A4"}, r.rows(1, `SELECT seat FROM sales ORDER BY 1`))
}

// Each dead letter takes several SQL transactions. In virtual time, that work does not count against waitMax.
func TestManyDeadLettersOfUnknownKindsStopNoService(t *testing.T) {
	testrun.Long(t)
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		for i := range 1001 {
			s.raw(0, "busy", `{}`, waltz.LockName("elsewhere").Int(int64(i)))
		}

		s.start(onSale).put(sale{"A1", 1})
		require.Equal(t, []string{"1001"}, s.sql(`SELECT count(*) FROM waltz_dead_letters`))
	})
}

func TestANewVersionWithDeadLettersIsNotReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		s.after([]service.Event{onSale}, sale{"a1", 1}, sale{"A1", 2}, sale{"B1", 3})
		folding := service.Apply("sold", func(w *service.Writes, s sale) { sales.Insert(w, strings.ToUpper(s.Seat), sale{Customer: s.Customer}) }, sales)
		next := s.emptied().with(func(o *service.Options) { o.Version, o.OwnDatabase = 2, true })
		for range 2 { // a restart changes nothing
			r := next.start(folding)
			r.put()
			require.ErrorContains(t, r.readiness(), "can't apply transaction 1 of partition 0 (sold)")
			require.Contains(t, r.logged(), "transaction 1 of partition 0 (sold)")
			require.NoError(t, r.stop())
		}
		require.Contains(t, next.sql(`SELECT error FROM waltz_dead_letters`)[0], "versions that disagree need Options.Fence")
		r := next.start(folding)
		next.discard(1)
		settle()
		require.NoError(t, r.readiness())
		s.raw(0, "sold", `not JSON`)
		r.put()
		require.NoError(t, r.stop())
		r = next.start(folding)
		r.put()
		require.NoError(t, r.readiness(), "it has served")
	})
}

func TestAConsumerWithoutTablesIgnoresNewFields(t *testing.T) {
	s := onSQLite(t, 1)
	type seatOnly struct{ Seat string }
	mails := make(chan string, 1)
	consumer := s.emptied().named("mailer")
	mailer := consumer.start(
		service.Apply("sold", func(*service.Writes, seatOnly) {}),
		service.Effect("mail", func(_ context.Context, _ string, s seatOnly) (any, error) { mails <- s.Seat; return nil, nil }))
	s.after([]service.Event{onSale}, sale{"A1", 1})
	require.NoError(t, mailer.CatchUp(t.Context()))
	require.Empty(t, consumer.sql(`SELECT state FROM waltz_dead_letters`))
	require.Equal(t, "A1", <-mails)
	require.NoError(t, mailer.stop())
	consumer.start(service.Apply("sold", func(*service.Writes, sale) {}), service.Ignore("mail")) // and may learn the field later
}

func TestAnotherServiceIsRecognizedWhateverItsVersion(t *testing.T) {
	s := onSQLite(t, 1).tables(createPurses)
	plural := service.NewEntity("purses", loadPurse)
	s.with(func(o *service.Options) { o.Version, o.OwnDatabase = 20261226, true }).start(fundedOn(purses)).put(funded{"x", 100})
	other := s.emptied().named("other").start(fundedOn(plural))
	other.put()
	require.ErrorContains(t, other.do(withdrawing(plural, "x", 100)), "give the entity the same name in all services")
}
