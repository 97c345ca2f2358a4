package releases

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

type till struct {
	Name    string `waltz:"key"`
	Balance int
}

var tills = service.NewTable[string, till]("tills")

// payments declares the kind paid with some type.
func payments[T any](amount func(T) int) service.Event {
	return service.Apply("paid", func(w *service.Writes, v T) { tills.Upsert(w, "main", func(t *till) { t.Balance += amount(v) }) }, tills)
}

var plainPayments = payments(func(e entry) int { return e.Amount })

func (s *site) serviceOptions(version int) service.Options {
	return service.Options{Name: "till", Version: version, Log: s.log, Database: sqlite.At(s.db), Logger: slog.New(slog.DiscardHandler)}
}

func (s *site) serve(version int, events ...service.Event) (_ *service.Service, stop func()) {
	s.t.Helper()
	opened, err := service.Open(patient(s.t), s.serviceOptions(version), events...)
	require.NoError(s.t, err)
	end := parallel.Start(context.Background(), func(ctx context.Context) { assert.NoError(s.t, opened.Run(ctx)) })
	stop = sync.OnceFunc(func() {
		end()
		assert.NoError(s.t, opened.Close())
	})
	s.t.Cleanup(stop)
	poll.EventuallyWithT(s.t, func(c *assert.CollectT) { assert.NoError(c, opened.Check(s.t.Context())) }, patience, time.Millisecond)
	return opened, stop
}

func (s *site) decide(on *service.Service, event any) waltz.ID {
	s.t.Helper()
	result, err := on.Decide(patient(s.t), "", func(d *service.Decision) error { return d.Put(event) })
	require.NoError(s.t, err)
	return result.ID
}

func (s *site) balance(of *service.Service) int {
	s.t.Helper()
	row, err := tills.Get(patient(s.t), of, "main")
	require.NoError(s.t, err)
	return row.Balance
}

func TestAServiceThatHasAppliedAVoidTransactionIsBadUntilItsNextVersion(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := newServedSite(t, newSQLite(t))
	first, stop := s.serve(1, plainPayments)
	wrong := s.decide(first, entry{5})
	s.decide(first, entry{7})
	require.NoError(t, first.CatchUp(patient(t)))

	s.void(wrong)

	s.status().Turns(runbook.DeadLetters, fmt.Sprintf("has applied the transaction 0:%d.*higher Version", wrong))
	verified, err := service.Verify(patient(t), s.serviceOptions(1), plainPayments)
	require.NoError(t, err)
	require.False(t, verified.OK())
	plan, err := service.Plan(patient(t), s.serviceOptions(1), plainPayments)
	require.NoError(t, err)
	require.Contains(t, plan.String(), "which is void now")

	second, _ := s.serve(2, plainPayments)
	require.Equal(t, 7, s.balance(second))
	s.status().Turns(runbook.DeadLetters, "its instances still run")
	stop()
	s.status().TurnsGreen()
	verified, err = service.Verify(patient(t), s.serviceOptions(2), plainPayments)
	require.NoError(t, err)
	require.True(t, verified.OK(), verified)

	var steps []string
	for step, err := range tills.History(patient(t), second, "main") {
		require.NoError(t, err)
		steps = append(steps, fmt.Sprint(step.Event, step.Void))
	}
	require.Equal(t, []string{"{5} true", "{7} false"}, steps)
}

func TestAServiceStartsAfterAVoidTransactionThatItDoesNotUnderstand(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	type withFee struct {
		Amount int `json:"amount"`
		Fee    int `json:"fee,omitzero"`
	}
	s := newServedSite(t, newSQLite(t))
	newer, stop := s.serve(1, payments(func(e withFee) int { return e.Amount }))
	wrong := s.decide(newer, withFee{5, 1})
	s.decide(newer, withFee{Amount: 7})
	stop()

	var mu sync.Mutex
	var receipts []int
	receipt := service.Effect("receipt", func(_ context.Context, _ string, e entry) (any, error) {
		mu.Lock()
		defer mu.Unlock()
		receipts = append(receipts, e.Amount)
		return nil, nil
	})
	rebuilt := s.beside(newSQLite(t))
	plan, err := service.Plan(patient(t), rebuilt.serviceOptions(1), plainPayments)
	require.NoError(t, err)
	require.Contains(t, plan.String(), `"fee"`)

	s.void(wrong)

	plan, err = service.Plan(patient(t), rebuilt.serviceOptions(1), plainPayments)
	require.NoError(t, err)
	require.True(t, plan.OK(), plan)
	older, _ := rebuilt.serve(1, plainPayments, receipt)
	require.Equal(t, 7, rebuilt.balance(older))
	rebuilt.decide(older, entry{9})
	poll.EventuallyWithT(t, func(c *assert.CollectT) {
		mu.Lock()
		defer mu.Unlock()
		assert.Contains(c, receipts, 9)
		assert.NotContains(c, receipts, 5)
	}, patience, time.Millisecond)
}

func TestASinkThatHasAppliedAVoidTransactionIsBadUntilItsRebuild(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := newServedSite(t, newSQLite(t))
	path := filepath.Join(t.TempDir(), "report.yaml")
	file := fmt.Sprintf(`sink: report
target: %s
source: { log: %q, kinds: { paid: { amount: int64 } } }
views: [{ table: payments, key: { amount: d.amount }, count: times }]`, s.db, s.log)
	require.NoError(t, os.WriteFile(path, []byte(file), 0o600))
	sink, err := sinks.Parse(path, []byte(file), sinks.Options{})
	require.NoError(t, err)
	shared := sinks.Share(s.client, sink)
	defer shared.Close()
	v, err := sink.OpenLog(t.Context(), shared, applier.Options{})
	require.NoError(t, err)
	in := (&instance{view: v, t: t, output: &output{}}).run()
	wrong := s.put(paid, 2)
	in.reaches(s.put(paid, 3))

	in.reaches(s.void(wrong)).stop()

	require.Contains(t, s.fails("waltz sink verify "+path), "payments")
	status := statustest.New(t, &programs, "--sink", path)
	s.succeeds(status.Turns(runbook.DeadLetters, "has applied the transaction 0:0").Command)
	require.Equal(t, []int{3}, column[int](s, `SELECT amount FROM payments`))
	s.succeeds("waltz sink verify " + path)
	require.NotContains(t, s.succeeds("waltz sink status "+path), "void")
	require.NotContains(t, s.succeeds("waltz sink dry-run --from 0 --to 2 --output json "+path), `"after":["2"`)
}

func TestAServiceIgnoresAPrefix(t *testing.T) {
	t.Parallel()
	s := newServedSite(t, newSQLite(t))
	s.declare(refunded)
	plan, err := service.Plan(patient(t), s.serviceOptions(1), plainPayments, service.Ignore("support*"))
	require.NoError(t, err)
	require.Contains(t, plan.String(), "is no prefix")
	serving, _ := s.serve(1, plainPayments, service.Ignore("support.*"))
	ticket := waltz.LockName("ticket").ID(1).Append()

	s.put(ticketOpened, 1, ticket)
	s.declare(ticketOpened) // as waltz log append and the gateway do, after the commit
	other := s.put(refunded, 1, ticket)

	require.NoError(t, serving.CatchUp(patient(t)))
	require.Equal(t, []string{fmt.Sprint(other, " dead no handler")}, s.letterCodes())
}
