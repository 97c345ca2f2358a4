package spec

import (
	"context"
	"errors"
)

// Transaction is one of the five transactions.
type Transaction int

// The transactions, in the order of the specification.
const (
	TxNewOrder Transaction = iota
	TxPayment
	TxOrderStatus
	TxDelivery
	TxStockLevel
	transactions
)

func (t Transaction) String() string {
	return [...]string{"New-Order", "Payment", "Order-Status", "Delivery", "Stock-Level"}[t]
}

// Terminal draws the inputs of one user. Use it in one goroutine.
type Terminal struct {
	random random
	scale  Scale
	home   DistrictKey // the district is only for Stock-Level
}

// NewTerminal returns the terminal with a number, from 0. Terminals are spread evenly over the
// warehouses. The same seed gives the same inputs.
func NewTerminal(scale Scale, seed uint64, number int32) *Terminal {
	home := DistrictKey{number%scale.Warehouses + 1, number/scale.Warehouses%Districts + 1}
	return &Terminal{random: newRandom(seed, uint64(number)+1), scale: scale, home: home}
}

// Next draws a transaction from the mix of clause 5.2.3.
func (t *Terminal) Next() Transaction {
	switch n := t.random.IntN(100); {
	case n < 45:
		return TxNewOrder
	case n < 88:
		return TxPayment
	case n < 92:
		return TxOrderStatus
	case n < 96:
		return TxDelivery
	}
	return TxStockLevel
}

// Submit draws an input, and waits for the answer. An intended rollback is not an error.
func (t *Terminal) Submit(ctx context.Context, system System, tx Transaction) (err error) {
	switch tx {
	case TxNewOrder:
		in := t.NewOrder()
		_, err = system.NewOrder(ctx, in)
		if errors.Is(err, ErrUnusedItem) && in.Lines[len(in.Lines)-1].ItemID > t.scale.Items {
			return nil
		}
	case TxPayment:
		_, err = system.Payment(ctx, t.Payment())
	case TxOrderStatus:
		_, err = system.OrderStatus(ctx, t.OrderStatus())
	case TxDelivery:
		_, err = system.Delivery(ctx, t.Delivery())
	case TxStockLevel:
		_, err = system.StockLevel(ctx, t.StockLevel())
	}
	return err
}

// NewOrder draws an order. 1% of its lines come from another warehouse, and 1% of the orders end
// with an unused item (clause 2.4.1).
func (t *Terminal) NewOrder() NewOrderInput {
	in := NewOrderInput{
		Customer: t.district(t.home.WarehouseID).Customer(t.customerID()),
		Lines:    make([]LineInput, t.random.between(5, LinesMax)),
	}
	for i := range in.Lines {
		in.Lines[i] = LineInput{
			ItemID:     t.random.nonUniform(8191, cItem, 1, t.scale.Items),
			SupplierID: t.home.WarehouseID,
			Quantity:   t.random.between(1, QuantityMax),
		}
		if t.random.percent(1) {
			in.Lines[i].SupplierID = t.remoteWarehouse()
		}
	}
	if t.random.percent(1) {
		in.Lines[len(in.Lines)-1].ItemID = t.scale.Items + 1
	}
	return in
}

// Payment draws a payment. 15% are made by customers of another warehouse (clause 2.5.1).
func (t *Terminal) Payment() PaymentInput {
	district := t.district(t.home.WarehouseID)
	customers := district
	if t.random.percent(15) {
		customers = t.district(t.remoteWarehouse())
	}
	return PaymentInput{District: district, Customer: t.customer(customers), Amount: int64(t.random.between(1_00, 5000_00))}
}

// OrderStatus draws a customer of the terminal's warehouse (clause 2.6.1).
func (t *Terminal) OrderStatus() OrderStatusInput {
	return OrderStatusInput{t.customer(t.district(t.home.WarehouseID))}
}

// Delivery draws a carrier (clause 2.7.1).
func (t *Terminal) Delivery() DeliveryInput {
	return DeliveryInput{WarehouseID: t.home.WarehouseID, CarrierID: t.random.between(1, 10)}
}

// StockLevel draws a threshold (clause 2.8.1).
func (t *Terminal) StockLevel() StockLevelInput {
	return StockLevelInput{District: t.home, Threshold: t.random.between(10, 20)}
}

func (t *Terminal) district(warehouse int32) DistrictKey {
	return DistrictKey{warehouse, t.random.between(1, Districts)}
}

// remoteWarehouse returns any other warehouse, if there is one.
func (t *Terminal) remoteWarehouse() int32 {
	count := t.scale.Warehouses
	if count == 1 {
		return t.home.WarehouseID
	}
	return (t.home.WarehouseID+t.random.Int32N(count-1))%count + 1
}

func (t *Terminal) customerID() int32 {
	return t.random.nonUniform(1023, cCustomer, 1, t.scale.Customers)
}

// customer selects by last name in 60% of the cases.
func (t *Terminal) customer(district DistrictKey) CustomerInput {
	if !t.random.percent(60) {
		return CustomerInput{District: district, ID: t.customerID()}
	}
	name := t.random.nonUniform(255, cLastNameRun, 0, t.scale.LastNames()-1)
	return CustomerInput{District: district, LastName: LastName(name)}
}
