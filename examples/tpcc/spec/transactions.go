package spec

import (
	"context"
	"errors"
	"time"
)

// System is a system under test. Its methods are called concurrently.
type System interface {
	// Load adds a part of the population.
	Load(context.Context, Batch) error
	// CatchUp returns when the SQL tables show everything that was answered.
	CatchUp(context.Context) error

	NewOrder(context.Context, NewOrderInput) (NewOrderOutput, error)
	Payment(context.Context, PaymentInput) (PaymentOutput, error)
	OrderStatus(context.Context, OrderStatusInput) (OrderStatusOutput, error)
	Delivery(context.Context, DeliveryInput) (DeliveryOutput, error)
	StockLevel(context.Context, StockLevelInput) (StockLevelOutput, error)
}

// ErrUnusedItem is in the error of a New-Order that was rolled back, as 1% of them must be.
var ErrUnusedItem = errors.New("item number is not valid")

// The limits of an order, and the number of districts in a warehouse.
const (
	LinesMax    = 15
	QuantityMax = 10
	Districts   = 10
)

// NewOrderInput orders some items (clause 2.4).
type NewOrderInput struct {
	Customer CustomerKey
	Lines    []LineInput
}

// LineInput orders one item from a warehouse.
type LineInput struct{ ItemID, SupplierID, Quantity int32 }

// NewOrderOutput confirms an order.
type NewOrderOutput struct {
	OrderID                             int32
	EnteredAt                           time.Time
	LastName, Credit                    string
	Discount, WarehouseTax, DistrictTax int32
	Total                               int64 // after the discount and the taxes, rounded down
	Lines                               []LineOutput
}

// LineOutput confirms a line.
type LineOutput struct {
	Name          string
	Price, Amount int64
	InStock       int32 // after the order
	Brand         bool  // otherwise it is generic
}

// CustomerInput selects a customer of a district. If LastName is set, it is the middle one of the
// customers with that name, in the order of their first names.
type CustomerInput struct {
	District DistrictKey
	ID       int32  `json:",omitempty"`
	LastName string `json:",omitempty"`
}

// PaymentInput pays an amount in a district (clause 2.5).
type PaymentInput struct {
	District DistrictKey
	Customer CustomerInput
	Amount   int64
}

// PaymentOutput is the receipt of a payment.
type PaymentOutput struct {
	PaidAt              time.Time
	Warehouse, District Address
	CustomerID          int32
	Customer            Profile
	Balance             int64  // after the payment
	Data                string // with bad credit, the first 200 characters of the customer's data
}

// OrderStatusInput asks for a customer's last order (clause 2.6).
type OrderStatusInput struct{ Customer CustomerInput }

// OrderStatusOutput is a customer's last order.
type OrderStatusOutput struct {
	CustomerID int32
	Name       Name
	Balance    int64
	OrderID    int32
	EnteredAt  time.Time
	CarrierID  *int32
	Lines      []LineStatus
}

// LineStatus is a line of that order.
type LineStatus struct {
	LineInput
	Amount      int64
	DeliveredAt *time.Time
}

// DeliveryInput delivers the oldest open order of each district of a warehouse (clause 2.7).
type DeliveryInput struct{ WarehouseID, CarrierID int32 }

// DeliveryOutput has the delivered order of each district, or 0 if none was open.
type DeliveryOutput struct{ OrderIDs [Districts]int32 }

// StockLevelInput asks how many items of a district's last 20 orders are short (clause 2.8).
type StockLevelInput struct {
	District  DistrictKey
	Threshold int32
}

// StockLevelOutput is the number of items with less stock than the threshold.
type StockLevelOutput struct{ LowStock int32 }
