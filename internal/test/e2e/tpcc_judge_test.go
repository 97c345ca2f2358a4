package e2e

import (
	"database/sql"
	"encoding/json"
	"reflect"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/examples/tpcc/spec"
	"github.com/waltz-log/waltz/waltz"
)

// tpccCall is a request with its final answer.
type tpccCall struct {
	in, out any
	// The answer must be the model's after one of the transactions from..to. For a request that
	// commits, from is its own transaction. Unless the request was repeated, so is to.
	from, to waltz.ID
	want     func() any
}

// tpccJudge replays a log on the model. Each transaction must belong to one call, and be what that
// call commits in a serial execution. Each answer must be one that the model gives.
type tpccJudge struct {
	t     testing.TB
	model tpccModel

	mu      sync.Mutex
	writers map[any]*tpccCall // by what identifies their transactions
	waiting []*tpccCall       // whose answer the model has not given yet
	skipped int               // districts in which a delivery found no open order
}

// What identifies a transaction. The test gives each payment another amount.
type (
	orderNumber   spec.OrderKey
	paymentAmount int64
	firstParcel   spec.OrderKey
)

// record takes a call. It may be called concurrently.
func (j *tpccJudge) record(c *tpccCall) {
	var id any
	switch in := c.in.(type) {
	case spec.NewOrderInput:
		id = orderNumber(in.Customer.District().Order(c.out.(spec.NewOrderOutput).OrderID))
	case spec.PaymentInput:
		id = paymentAmount(in.Amount)
	case tpccTour:
		orders := c.out.(spec.DeliveryOutput).OrderIDs
		if i := slices.IndexFunc(orders[:], func(id int32) bool { return id != 0 }); i >= 0 {
			id = firstParcel{in.WarehouseID, int32(i + 1), orders[i]}
		}
		c.want = func() any { return j.model.oldestOpen(in) }
	case spec.OrderStatusInput:
		c.want = func() any { return j.model.orderStatus(in) }
	case spec.StockLevelInput:
		c.want = func() any { return j.model.stockLevel(in) }
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	switch {
	case id == nil:
		j.waiting = append(j.waiting, c)
	case j.writers[id] != nil:
		j.t.Errorf("two requests were answered with %T %v", id, id)
	default:
		j.writers[id] = c
	}
}

func decoded[T any](t testing.TB, data []byte) (value T) {
	require.NoError(t, json.Unmarshal(data, &value), "%s", data)
	return value
}

// enter takes the next transaction of the log, when all calls have ended.
func (j *tpccJudge) enter(kind string, c waltz.Committed) {
	j.observe(c.ID - 1)
	const stale = "transaction %d is not what a serial execution commits"
	switch kind {
	case "loaded":
		j.model.load(decoded[spec.Batch](j.t, c.Data))
	case "ordered":
		tx := decoded[tpccOrdered](j.t, c.Data)
		call := j.claim(orderNumber(tx.Order), c.ID)
		require.Equal(j.t, j.model.order(call.in.(spec.NewOrderInput), tx.At), tx, stale, c.ID)
		call.want = func() any { return j.model.confirmation(tx) }
	case "paid":
		tx := decoded[spec.History](j.t, c.Data)
		call := j.claim(paymentAmount(tx.Amount), c.ID)
		in := call.in.(spec.PaymentInput)
		require.Equal(j.t, j.model.pay(in, tx.PaidAt), tx, stale, c.ID)
		call.want = func() any { return j.model.receipt(in, tx.PaidAt) }
	case "delivered":
		tx := decoded[tpccDelivered](j.t, c.Data)
		call := j.claim(firstParcel(tx.Parcels[0].Order), c.ID)
		in := call.in.(tpccTour)
		oldest := j.model.oldestOpen(in)
		require.Equal(j.t, j.model.deliver(in, tx.At), tx, stale, c.ID)
		call.want = func() any { return oldest }
		if in.DistrictID == 0 {
			j.skipped += spec.Districts - len(tx.Parcels)
		}
	}
}

// claim returns the call that has committed a transaction.
func (j *tpccJudge) claim(id any, at waltz.ID) *tpccCall {
	c := j.writers[id]
	require.NotNil(j.t, c, "no request was answered with transaction %d, which is %T %v", at, id, id)
	delete(j.writers, id)
	c.from = at
	c.to = max(c.to, at)
	j.waiting = append(j.waiting, c)
	return c
}

// observe compares answers with the model, which has the transactions up to at.
func (j *tpccJudge) observe(at waltz.ID) {
	j.waiting = slices.DeleteFunc(j.waiting, func(c *tpccCall) bool {
		if at < c.from {
			return false
		}
		want := c.want()
		if at >= c.to {
			require.Equal(j.t, want, c.out, "the answer to %+v is not right after any of the transactions %d to %d", c.in, c.from, c.to)
		}
		return reflect.DeepEqual(want, c.out)
	})
}

// finish follows the last transaction.
func (j *tpccJudge) finish(last waltz.ID) {
	j.observe(last)
	require.Empty(j.t, j.waiting)
	require.Empty(j.t, j.writers, "these were answered, and are not in the log")
}

// compareTables checks the columns that no consistency condition covers.
func (j *tpccJudge) compareTables(db *sql.DB) {
	each := func(query string, count int, check func(), columns ...any) {
		rows, err := db.QueryContext(j.t.Context(), query)
		require.NoError(j.t, err)
		defer rows.Close()
		for ; rows.Next(); count-- {
			require.NoError(j.t, rows.Scan(columns...))
			check()
		}
		require.NoError(j.t, rows.Err())
		require.Zero(j.t, count, query)
	}
	var item spec.StockKey
	var s [4]int32
	each(`SELECT warehouse_id, item_id, quantity, ytd, order_count, remote_count FROM stock`, len(j.model.stock), func() {
		want := j.model.stock[item]
		require.Equal(j.t, [4]int32{want.Quantity, want.YTD, want.OrderCount, want.RemoteCount}, s, item)
	}, &item.WarehouseID, &item.ItemID, &s[0], &s[1], &s[2], &s[3])

	var key spec.CustomerKey
	var c spec.Customer
	each(`SELECT warehouse_id, district_id, id, balance, payment_count, data FROM customers`, len(j.model.customers), func() {
		want := j.model.customers[key]
		require.Equal(j.t, []any{want.Balance, want.PaymentCount, want.Data}, []any{c.Balance, c.PaymentCount, c.Data}, key)
	}, &key.WarehouseID, &key.DistrictID, &key.ID, &c.Balance, &c.PaymentCount, &c.Data)
}
