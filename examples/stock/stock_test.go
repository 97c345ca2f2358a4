package main

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// instance is the service as it runs in one process.
type instance struct {
	*Stock
	view  *View
	ended chan error // gets the error that view.Run returns
}

// start runs an instance on a log and a database until the test ends.
func start(t *testing.T, log *waltztest.Log, address string, o applier.Options, handlers ...Handler) *instance {
	t.Helper()
	db, err := openDB(address)
	require.NoError(t, err)
	require.NoError(t, schema.Up(t.Context(), db))
	require.NoError(t, db.Close())
	o.Name, o.Migrate = "stock", applier.MigrateCheck
	client := log.Client()
	view, err := openView(t.Context(), client, address, o, handlers...)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, view.Close()) }) // this also ends view.Run
	runner, err := txcontext.NewRunner(client, view, txcontext.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, runner.Close()) })
	i := &instance{&Stock{runner, client}, view, make(chan error, 1)}
	go func() { i.ended <- view.Run(context.Background()) }()
	return i
}

func (i *instance) quantity(t *testing.T, item int64) (quantity int64) {
	t.Helper()
	err := i.view.Snapshot(t.Context(), quantities.Partition(i.log, item), "", func(ctx context.Context, _ Snapshot, _ txcontext.State) (err error) {
		quantity, err = quantities.Get(ctx, item)
		return err
	})
	require.NoError(t, err)
	return quantity
}

func TestOrder(t *testing.T) {
	s := start(t, waltztest.New(t, 1), newDatabase(t), applier.Options{}, handlers()...)
	_, err := s.Receive(t.Context(), "", Delivery{Item: 17, Quantity: 10})
	require.NoError(t, err)
	_, err = s.Order(t.Context(), "", Order{17, 3, "c17"}, txcontext.WaitApplied())
	require.NoError(t, err)
	require.Equal(t, int64(7), s.quantity(t, 17))
	_, err = s.Order(t.Context(), "", Order{17, 8, "c18"})
	require.ErrorIs(t, err, ErrSoldOut)
}

// Two instances sell the last piece to twenty customers. Only one customer gets it.
func TestTheLastOneIsSoldOnce(t *testing.T) {
	log, address := waltztest.New(t, 1), newDatabase(t)
	instances := []*instance{
		start(t, log, address, applier.Options{}, handlers()...),
		start(t, log, address, applier.Options{}, handlers()...),
	}
	_, err := instances[0].Receive(t.Context(), "", Delivery{Item: 17, Quantity: 1})
	require.NoError(t, err)

	var customers sync.WaitGroup
	var sold, soldOut atomic.Int32
	for n := range 20 {
		customers.Go(func() {
			_, err := instances[n%2].Order(t.Context(), "", Order{17, 1, "somebody"})
			switch {
			case err == nil:
				sold.Add(1)
			case errors.Is(err, ErrSoldOut):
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
	_, err := s.Receive(t.Context(), "", Delivery{Item: 17, Quantity: 10}, txcontext.WaitApplied())
	require.NoError(t, err)
	log.ForceLockConflict(1)
	res, err := s.Order(t.Context(), "", Order{17, 3, "c17"})
	require.NoError(t, err)
	require.Equal(t, 2, res.Attempts)
}

// A request that is repeated with the same key is done once.
func TestKey(t *testing.T) {
	s := start(t, waltztest.New(t, 1), newDatabase(t), applier.Options{}, handlers()...)
	first, err := s.Receive(t.Context(), "delivery:4711", Delivery{Item: 17, Quantity: 10})
	require.NoError(t, err)
	second, err := s.Receive(t.Context(), "delivery:4711", Delivery{Item: 17, Quantity: 10})
	require.NoError(t, err)
	require.True(t, second.AlreadyDone)
	require.Equal(t, first.ID, second.ID)
}

// The caller does not notice that a connection broke.
func TestLostAnswer(t *testing.T) {
	log := waltztest.New(t, 1)
	s := start(t, log, newDatabase(t), applier.Options{}, handlers()...)
	log.FailNextAppend(waltztest.ErrAnswerLost)
	_, err := s.Receive(t.Context(), "", Delivery{Item: 17, Quantity: 10})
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
	_, err := s.Receive(hurry, "", Delivery{Item: 17, Quantity: 10})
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
	_, err := s.Receive(t.Context(), "", Delivery{Item: 17, Quantity: 10}, txcontext.WaitApplied())
	require.NoError(t, err)
	log.SuspendFeed()
	hurry, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	res, err := s.Receive(hurry, "", Delivery{Item: 17, Quantity: 5}, txcontext.WaitApplied())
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
	_, err := s.Receive(t.Context(), "", Delivery{Item: 17, Quantity: 10})
	require.NoError(t, err)
	id := sellBlindly(t, log, Order{17, 11, "a bug"})
	var stopped *applier.TransactionError
	require.ErrorAs(t, <-s.ended, &stopped)
	require.Equal(t, id, stopped.ID)
}

// quarantineHandlers returns handlers that also name the items that a transaction changes. The policy
// QuarantineKey needs the names.
func quarantineHandlers() []Handler {
	delivered := func(r waltz.Record[Delivery]) []string { return []string{strconv.FormatInt(r.Value.Item, 10)} }
	sold := func(r waltz.Record[Order]) []string { return []string{strconv.FormatInt(r.Value.Item, 10)} }
	return []Handler{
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
	_, err := s.Receive(t.Context(), "", Delivery{Item: 17, Quantity: 10}, txcontext.WaitApplied())
	require.NoError(t, err)
	poison := sellBlindly(t, log, Order{17, 11, "a bug"})
	require.NoError(t, s.view.WaitFor(t.Context(), 0, poison))

	_, err = s.Order(t.Context(), "", Order{17, 10, "c17"})
	var incomplete *txcontext.IncompleteError
	require.ErrorAs(t, err, &incomplete)
	discarded, err := s.view.Discard(t.Context(), 0, poison, "sold by a bug, never sent")
	require.NoError(t, err)
	require.True(t, discarded)
	_, err = s.Order(t.Context(), "", Order{17, 10, "c17"})
	require.NoError(t, err)
}

// With QuarantineKey the view goes on. Only transactions about the same item wait.
func TestQuarantine(t *testing.T) {
	log := waltztest.New(t, 1)
	s := start(t, log, newDatabase(t), applier.Options{Policy: applier.PolicyQuarantineKey}, quarantineHandlers()...)
	for _, item := range []int64{17, 18} {
		_, err := s.Receive(t.Context(), "", Delivery{Item: item, Quantity: 10})
		require.NoError(t, err)
	}
	sellBlindly(t, log, Order{17, 11, "a bug"})
	sellBlindly(t, log, Order{17, 1, "held behind it"})
	last := sellBlindly(t, log, Order{18, 4, "c17"})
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
