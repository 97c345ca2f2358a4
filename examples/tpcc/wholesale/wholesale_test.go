package wholesale

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/examples/tpcc/spec"
)

var home = spec.DistrictKey{WarehouseID: 1, ID: 1}

// populated returns a sandbox whose districts have the orders 1 to 3. The last one is open.
func populated(t *testing.T) *service.Sandbox {
	box := service.NewSandbox(Events()...)
	for batch := range spec.Population(spec.Scale{Warehouses: 1, Items: 10, Customers: 3}) {
		require.NoError(t, box.Given(batch))
	}
	return box
}

func ask[In, Out any](box *service.Sandbox, decide func(*service.Decision, In) (Out, error), in In) (Out, error) {
	return service.DoIn(box, service.Request{}, func(d *service.Decision) (Out, error) { return decide(d, in) })
}

func orderOf(items ...int32) spec.NewOrderInput {
	in := spec.NewOrderInput{Customer: home.Customer(2)}
	for _, item := range items {
		in.Lines = append(in.Lines, spec.LineInput{ItemID: item, SupplierID: 1, Quantity: 2})
	}
	return in
}

func TestAnOrderIsDeliveredAfterTheOlderOnes(t *testing.T) {
	box := populated(t)
	confirmed, err := ask(box, newOrder, orderOf(7))
	require.NoError(t, err)
	require.EqualValues(t, 4, confirmed.OrderID)

	for _, want := range [][spec.Districts]int32{{3, 3, 3, 3, 3, 3, 3, 3, 3, 3}, {4}, {}} {
		done, err := ask(box, delivery, Tour{DeliveryInput: spec.DeliveryInput{WarehouseID: 1, CarrierID: 9}})
		require.NoError(t, err)
		require.Equal(t, want, done.OrderIDs)
	}

	status, err := ask(box, orderStatus, spec.OrderStatusInput{Customer: spec.CustomerInput{District: home, ID: 2}})
	require.NoError(t, err)
	require.EqualValues(t, 4, status.OrderID)
	require.EqualValues(t, 9, *status.CarrierID)
}

func TestAnyHintFindsTheOldestOrder(t *testing.T) {
	for after := range int32(6) {
		box := populated(t)
		_, err := ask(box, newOrder, orderOf(7))
		require.NoError(t, err)
		done, err := ask(box, delivery, Tour{spec.DeliveryInput{WarehouseID: 1, CarrierID: 9}, home.ID, after})
		require.NoError(t, err)
		require.EqualValues(t, 3, done.OrderIDs[0], "after %d", after)
	}
}

func TestAWrongOrderChangesNothing(t *testing.T) {
	box := populated(t)
	nobody := orderOf(7)
	nobody.Customer.DistrictID = 11
	for want, in := range map[service.Code]spec.NewOrderInput{
		service.CodeDeclined: orderOf(7, 11),
		service.CodeInvalid:  orderOf(),
		service.CodeNotFound: nobody,
	} {
		_, err := ask(box, newOrder, in)
		require.Equal(t, want, box.CodeOf(err), err)
	}
	district, _ := districts.In(box, home)
	require.EqualValues(t, 4, district.NextOrderID)
}
