package applier

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

type payment struct {
	Amount int `json:"amount"`
}

var (
	paid     = waltz.NewKind[payment]("paid")
	refunded = waltz.NewKind[payment]("refunded")
)

func TestAViewWaitsBeforeAnUnknownKindWithLocks(t *testing.T) {
	refund := waltz.Transaction{Header: refunded.Header, Data: []byte(`{"amount":5}`), Locks: []waltz.Lock{waltz.LockName("account").ID(1).Append()}}

	status, applied := applyBetweenPayments(t, Options{}, refund, onPaid())

	require.Equal(t, []waltz.ID{0}, applied)
	require.Equal(t, StateWaiting, status.State)
	require.ErrorIs(t, status.Err, ErrOutdated)
}

func TestAViewSkipsAKindThatIsIgnoredOrHasNoLocks(t *testing.T) {
	refund := waltz.Transaction{Header: refunded.Header, Data: []byte(`{"amount":5}`)}
	_, applied := applyBetweenPayments(t, Options{}, refund, onPaid())
	require.Equal(t, []waltz.ID{0, 2}, applied)

	refund.Locks = []waltz.Lock{waltz.LockName("account").ID(1).Append()}
	_, applied = applyBetweenPayments(t, Options{Ignore: []string{"refunded"}}, refund, onPaid())
	require.Equal(t, []waltz.ID{0, 2}, applied)
}

func TestAViewWaitsBeforeAnUnknownFieldUnlessItIsIgnored(t *testing.T) {
	discounted := waltz.Transaction{Header: paid.Header, Data: []byte(`{"amount":5,"discount":1}`)}

	status, applied := applyBetweenPayments(t, Options{}, discounted, onPaid())
	require.Equal(t, []waltz.ID{0}, applied)
	require.Equal(t, StateWaiting, status.State)
	require.ErrorContains(t, status.Err, "discount")

	_, applied = applyBetweenPayments(t, Options{}, discounted, onPaid().Ignoring("discount"))
	require.Equal(t, []waltz.ID{0, 1, 2}, applied)
}

func TestEveryHandlerOfAKindMustKnowOrIgnoreAField(t *testing.T) {
	discounted := waltz.Transaction{Header: paid.Header, Data: []byte(`{"amount":5,"discount":1}`)}

	for _, handlers := range [][]Handler[*memoryTx]{{onPaid(), onPaid()}, {onPaid().Ignoring("discount"), onPaid()}} {
		status, _ := applyBetweenPayments(t, Options{}, discounted, handlers...)
		require.ErrorIs(t, status.Err, ErrOutdated)
	}
}

func onPaid() Handler[*memoryTx] {
	return On(paid, func(_ context.Context, tx *memoryTx, r waltz.Record[payment]) error { return tx.apply(r.ID, false) })
}

// applyBetweenPayments runs a view on a log that has a payment, a given transaction, and another
// payment. It returns when the view waits, or has reached the end.
func applyBetweenPayments(t *testing.T, o Options, between waltz.Transaction, handlers ...Handler[*memoryTx]) (status PartitionStatus, applied []waltz.ID) {
	t.Helper()
	log := waltztest.New(t, 1)
	known := waltz.Transaction{Header: paid.Header, Data: []byte(`{"amount":10}`)}
	log.Append(0, known)
	log.Append(0, between)
	last := log.Append(0, known)

	db := newMemory()
	o.Name = "payments"
	o.Internal.LettersEvery = 10 * time.Millisecond // a wait is reported after this time
	a, err := Open(t.Context(), FromClient(log.Client()), db, o, handlers...)
	require.NoError(t, err)

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	poll.Eventually(t, func() bool {
		status = a.Status()[0]
		return status.State == StateWaiting || status.HighWaterMark == last
	}, 30*time.Second, time.Millisecond)

	stop()
	require.NoError(t, <-ended)
	require.NoError(t, a.Close())
	return status, db.state.applied[0]
}
