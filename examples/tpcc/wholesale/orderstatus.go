package wholesale

import (
	"errors"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/examples/tpcc/spec"
)

// orderStatus returns a customer's last order. It commits nothing. It is a decision so that all
// its reads are from one moment.
func orderStatus(d *service.Decision, in spec.OrderStatusInput) (out spec.OrderStatusOutput, _ error) {
	key, customer, err := findCustomer(d, in.Customer)
	if err != nil {
		return out, err
	}
	order, found, err := ordersOf.First(d, key, service.Range[spec.OrderKey]{Descending: true})
	if err != nil {
		return out, err
	}
	if !found {
		return out, service.NotFound(errors.New("the customer has no orders"))
	}
	all, err := readLines(d, order.Key, order.Row.LineCount)
	if err != nil {
		return out, err
	}
	out = spec.OrderStatusOutput{
		CustomerID: key.ID, Name: customer.Name, Balance: customer.Balance,
		OrderID: order.Key.ID, EnteredAt: order.Row.EnteredAt, CarrierID: order.Row.CarrierID,
	}
	for _, l := range all {
		wanted := spec.LineInput{ItemID: l.ItemID, SupplierID: l.SupplierID, Quantity: l.Quantity}
		out.Lines = append(out.Lines, spec.LineStatus{LineInput: wanted, Amount: l.Amount, DeliveredAt: l.DeliveredAt})
	}
	return out, service.Unchanged()
}

// lineKeys returns the keys of an order's lines. They are numbered, so they need no index.
func lineKeys(order spec.OrderKey, count int32) []spec.LineKey {
	keys := make([]spec.LineKey, count)
	for i := range count {
		keys[i] = order.Line(i + 1)
	}
	return keys
}

func readLines(d *service.Decision, order spec.OrderKey, count int32) (all []spec.Line, _ error) {
	keys := lineKeys(order, count)
	lines.Prefetch(d, keys...)
	for _, key := range keys {
		line, err := lines.Read(d, key)
		if err != nil {
			return nil, err
		}
		all = append(all, line)
	}
	return all, nil
}
