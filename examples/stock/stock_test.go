package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

func newDatabase(t *testing.T) string { return servers.PostgreSQL(t).NewDatabase(t) }

// instance is the program as it runs in one process.
type instance struct {
	runner *txcontext.Runner[*postgres.Snapshot]
	log    *waltz.Client
	view   *postgres.View
	ended  chan error // gets the error that view.Run returns
}

// start runs an instance on a log and a database until the test ends.
func start(t *testing.T, log *waltztest.Log, address string, o applier.Options, handlers ...postgres.Handler) *instance {
	t.Helper()
	db, err := postgres.OpenDB(address)
	require.NoError(t, err)
	require.NoError(t, schema.Up(t.Context(), db))
	require.NoError(t, db.Close())
	o.Name = "stock"
	client := log.Client()
	view, err := postgres.Open(t.Context(), client, address, o, handlers...)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, view.Close()) }) // this also ends view.Run
	runner, err := txcontext.NewRunner(client, view, txcontext.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, runner.Close()) })
	i := &instance{runner, client, view, make(chan error, 1)}
	go func() { i.ended <- view.Run(context.Background()) }()
	return i
}

func (i *instance) run(ctx context.Context, request decider, opts ...txcontext.Option) (txcontext.Result, error) {
	return i.runner.Run(ctx, txcontext.Work[*postgres.Snapshot]{Execute: request.decide}, opts...)
}

func (i *instance) quantity(t *testing.T, item uint32) (quantity int64) {
	t.Helper()
	err := i.view.Snapshot(t.Context(), 0, "", func(ctx context.Context, _ *postgres.Snapshot, _ txcontext.State) (err error) {
		quantity, err = quantities.Get(ctx, item)
		return err
	})
	require.NoError(t, err)
	return quantity
}

func TestOrder(t *testing.T) {
	s := start(t, waltztest.New(t, 1), newDatabase(t), applier.Options{}, handlers()...)
	_, err := s.run(t.Context(), Delivery{Item: 17, Quantity: 10})
	require.NoError(t, err)
	_, err = s.run(t.Context(), Order{Item: 17, Quantity: 3}, txcontext.WaitApplied())
	require.NoError(t, err)
	require.Equal(t, int64(7), s.quantity(t, 17))
	_, err = s.run(t.Context(), Order{Item: 17, Quantity: 8})
	require.ErrorIs(t, err, errSoldOut)
}

// Two instances sell the last piece to twenty customers. Only one customer gets it.
func TestTheLastOneIsSoldOnce(t *testing.T) {
	log, address := waltztest.New(t, 1), newDatabase(t)
	instances := []*instance{
		start(t, log, address, applier.Options{}, handlers()...),
		start(t, log, address, applier.Options{}, handlers()...),
	}
	_, err := instances[0].run(t.Context(), Delivery{Item: 17, Quantity: 1})
	require.NoError(t, err)

	var customers sync.WaitGroup
	var sold, soldOut atomic.Int32
	for n := range 20 {
		customers.Go(func() {
			_, err := instances[n%2].run(t.Context(), Order{Item: 17, Quantity: 1})
			switch {
			case err == nil:
				sold.Add(1)
			case errors.Is(err, errSoldOut):
				soldOut.Add(1)
			}
		})
	}
	customers.Wait()
	require.EqualValues(t, 1, sold.Load())
	require.EqualValues(t, 19, soldOut.Load())
}

// After a lock conflict, the order is executed again. The caller gets no error.
func TestLostLock(t *testing.T) {
	log := waltztest.New(t, 1)
	s := start(t, log, newDatabase(t), applier.Options{}, handlers()...)
	_, err := s.run(t.Context(), Delivery{Item: 17, Quantity: 10}, txcontext.WaitApplied())
	require.NoError(t, err)
	log.ForceLockConflict(1)
	res, err := s.run(t.Context(), Order{Item: 17, Quantity: 3})
	require.NoError(t, err)
	require.Equal(t, 2, res.Attempts)
}

// The caller does not notice that a connection broke.
func TestLostAnswer(t *testing.T) {
	log := waltztest.New(t, 1)
	s := start(t, log, newDatabase(t), applier.Options{}, handlers()...)
	log.FailNextAppend(waltztest.ErrAnswerLost)
	_, err := s.run(t.Context(), Delivery{Item: 17, Quantity: 10})
	require.NoError(t, err)
	require.Len(t, log.All(0), 1)
}

// If the caller's time ends during an append, nobody knows whether the transaction is
// committed. Resolve finds out.
func TestUnknown(t *testing.T) {
	log := waltztest.New(t, 1)
	s := start(t, log, newDatabase(t), applier.Options{}, handlers()...)
	log.Delay(3 * time.Second)
	hurry, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, err := s.run(hurry, Delivery{Item: 17, Quantity: 10})
	var unknown *waltz.UnknownError
	require.ErrorAs(t, err, &unknown)
	id, err := s.log.Resolve(t.Context(), unknown)
	require.NoError(t, err)
	require.Equal(t, id, log.All(0)[0].ID)
}

// A committed transaction is not always in the view yet.
func TestViewIsBehind(t *testing.T) {
	log := waltztest.New(t, 1)
	s := start(t, log, newDatabase(t), applier.Options{}, handlers()...)
	_, err := s.run(t.Context(), Delivery{Item: 17, Quantity: 10}, txcontext.WaitApplied())
	require.NoError(t, err)
	log.SuspendFeed()
	hurry, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	res, err := s.run(hurry, Delivery{Item: 17, Quantity: 5}, txcontext.WaitApplied())
	var notApplied *txcontext.NotAppliedError
	require.ErrorAs(t, err, &notApplied)
	require.Equal(t, int64(10), s.quantity(t, 17))
	log.ResumeFeed()
	require.NoError(t, s.view.WaitFor(t.Context(), res.Partition, res.ID))
	require.Equal(t, int64(15), s.quantity(t, 17))
}

// sellBlindly commits an order without checking whether there are enough goods.
func sellBlindly(t *testing.T, log *waltztest.Log, o Order) waltz.ID {
	t.Helper()
	var tx waltz.Transaction
	require.NoError(t, ordered.Put(&tx, o))
	return log.Append(0, tx)
}

// By default, a view stops before a transaction that it can't apply.
func TestStop(t *testing.T) {
	log := waltztest.New(t, 1)
	s := start(t, log, newDatabase(t), applier.Options{}, handlers()...)
	_, err := s.run(t.Context(), Delivery{Item: 17, Quantity: 10})
	require.NoError(t, err)
	id := sellBlindly(t, log, Order{Item: 17, Quantity: 11})
	var stopped *applier.TransactionError
	require.ErrorAs(t, <-s.ended, &stopped)
	require.Equal(t, id, stopped.ID)
}

// quarantineHandlers returns handlers that also name the items that a transaction changes. The policy
// QuarantineKey needs the names.
func quarantineHandlers() []postgres.Handler {
	delivered := func(r waltz.Record[Delivery]) []string { return []string{fmt.Sprint(r.Value.Item)} }
	sold := func(r waltz.Record[Order]) []string { return []string{fmt.Sprint(r.Value.Item)} }
	return []postgres.Handler{
		applier.Keyed(quantities.On(received, addDelivery), delivered),
		applier.Keyed(quantities.On(ordered, takeOrder), sold),
		applier.Keyed(applier.On(ordered, recordOrder), sold),
	}
}

// While a transaction is missing in the view, no order is accepted. Otherwise ten pieces
// could be sold twice.
func TestQuarantinedItemIsNotOversold(t *testing.T) {
	log := waltztest.New(t, 1)
	s := start(t, log, newDatabase(t), applier.Options{Policy: applier.PolicyQuarantineKey}, quarantineHandlers()...)
	_, err := s.run(t.Context(), Delivery{Item: 17, Quantity: 10}, txcontext.WaitApplied())
	require.NoError(t, err)
	poison := sellBlindly(t, log, Order{Item: 17, Quantity: 11})
	require.NoError(t, s.view.WaitFor(t.Context(), 0, poison))

	_, err = s.run(t.Context(), Order{Item: 17, Quantity: 10})
	var incomplete *txcontext.IncompleteError
	require.ErrorAs(t, err, &incomplete)
	discarded, err := s.view.Discard(t.Context(), 0, poison, "sold by a bug, never sent")
	require.NoError(t, err)
	require.True(t, discarded)
	_, err = s.run(t.Context(), Order{Item: 17, Quantity: 10})
	require.NoError(t, err)
}

// With QuarantineKey the view goes on. Only transactions about the same item wait.
func TestQuarantine(t *testing.T) {
	log := waltztest.New(t, 1)
	s := start(t, log, newDatabase(t), applier.Options{Policy: applier.PolicyQuarantineKey}, quarantineHandlers()...)
	for _, item := range []uint32{17, 18} {
		_, err := s.run(t.Context(), Delivery{Item: item, Quantity: 10})
		require.NoError(t, err)
	}
	sellBlindly(t, log, Order{Item: 17, Quantity: 11})
	sellBlindly(t, log, Order{Item: 17, Quantity: 1}) // this one is held behind it
	last := sellBlindly(t, log, Order{Item: 18, Quantity: 4})
	require.NoError(t, s.view.WaitFor(t.Context(), 0, last))
	require.Equal(t, int64(10), s.quantity(t, 17))
	require.Equal(t, int64(6), s.quantity(t, 18))
	letters, err := s.view.Letters(t.Context(), 0, applier.LetterQuery{Limit: 10})
	require.NoError(t, err)
	require.Equal(t, applier.LetterDead, letters[0].State)
	require.Equal(t, applier.LetterHeld, letters[1].State)

	discarded, err := s.view.Discard(t.Context(), 0, letters[0].ID, "sold by a bug, never sent")
	require.NoError(t, err)
	require.True(t, discarded)
	require.Eventually(t, func() bool { return s.quantity(t, 17) == 9 }, 10*time.Second, 10*time.Millisecond)
}
