// Package spec has what the TPC-C specification says about any system under test: its rows, the
// inputs and outputs of its five transactions, the population, the terminals and the consistency
// conditions. It knows nothing of Waltz. Clause numbers are those of revision 5.11.
//
// Money is in cents. Taxes and discounts are in basis points, so 10,000 is 100%.
package spec

import "time"

// The keys of the tables (clause 1.3). Warehouses and items have a number, and payments a UUID.
type (
	// DistrictKey names one of a warehouse's ten districts.
	DistrictKey struct{ WarehouseID, ID int32 }
	// CustomerKey names a customer of a district.
	CustomerKey struct{ WarehouseID, DistrictID, ID int32 }
	// OrderKey names an order. Each district numbers its orders without gaps.
	OrderKey struct{ WarehouseID, DistrictID, ID int32 }
	// LineKey names a line of an order. The first one has the number 1.
	LineKey struct{ WarehouseID, DistrictID, OrderID, Number int32 }
	// StockKey names an item in a warehouse.
	StockKey struct{ WarehouseID, ItemID int32 }
)

// Customer returns the key of one of the district's customers.
func (k DistrictKey) Customer(id int32) CustomerKey { return CustomerKey{k.WarehouseID, k.ID, id} }

// Order returns the key of one of the district's orders.
func (k DistrictKey) Order(id int32) OrderKey { return OrderKey{k.WarehouseID, k.ID, id} }

// District returns the customer's district.
func (k CustomerKey) District() DistrictKey { return DistrictKey{k.WarehouseID, k.DistrictID} }

// District returns the order's district.
func (k OrderKey) District() DistrictKey { return DistrictKey{k.WarehouseID, k.DistrictID} }

// Line returns the key of one of the order's lines.
func (k OrderKey) Line(number int32) LineKey {
	return LineKey{k.WarehouseID, k.DistrictID, k.ID, number}
}

// Address is a part of several rows.
type Address struct{ Street1, Street2, City, State, Zip string }

// Warehouse is a row of WAREHOUSE.
type Warehouse struct {
	Name string
	Address
	Tax int32
	YTD int64 // the payments of the year to date
}

// District is a row of DISTRICT.
type District struct {
	Name string
	Address
	Tax         int32
	YTD         int64
	NextOrderID int32
}

// Name is a customer's name.
type Name struct{ FirstName, MiddleName, LastName string }

// Profile is the part of a customer that no transaction changes.
type Profile struct {
	Name
	Address
	Phone       string
	Since       time.Time
	Credit      string // GoodCredit or BadCredit
	CreditLimit int64
	Discount    int32
}

// The values of Profile.Credit.
const (
	GoodCredit = "GC"
	BadCredit  = "BC"
)

// Customer is a row of CUSTOMER.
type Customer struct {
	Profile
	Balance       int64
	YTDPayment    int64
	PaymentCount  int32
	DeliveryCount int32
	Data          string
}

// History is a row of HISTORY: one payment. A customer may pay in any district.
type History struct {
	CustomerWarehouseID, CustomerDistrictID, CustomerID int32

	WarehouseID, DistrictID int32
	PaidAt                  time.Time
	Amount                  int64
	Data                    string
}

// Order is a row of ORDER.
type Order struct {
	CustomerID int32
	EnteredAt  time.Time
	CarrierID  *int32 // nil until it is delivered
	LineCount  int32
	AllLocal   bool
}

// NewOrder is a row of NEW-ORDER. Its key says that an order is not delivered yet.
type NewOrder struct{}

// Line is a row of ORDER-LINE.
type Line struct {
	ItemID      int32
	SupplierID  int32      // a warehouse
	DeliveredAt *time.Time `json:",omitempty"`
	Quantity    int32
	Amount      int64
	DistInfo    string
}

// Item is a row of ITEM.
type Item struct {
	ImageID int32
	Name    string
	Price   int64
	Data    string
}

// Stock is a row of STOCK.
type Stock struct {
	Quantity    int32
	YTD         int32
	OrderCount  int32
	RemoteCount int32
	Data        string

	Dist01, Dist02, Dist03, Dist04, Dist05, Dist06, Dist07, Dist08, Dist09, Dist10 string
}

// DistInfo returns the text for a district's order lines.
func (s *Stock) DistInfo(district int32) string {
	all := [Districts]string{s.Dist01, s.Dist02, s.Dist03, s.Dist04, s.Dist05, s.Dist06, s.Dist07, s.Dist08, s.Dist09, s.Dist10}
	return all[district-1]
}
