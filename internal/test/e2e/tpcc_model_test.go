package e2e

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/examples/tpcc/spec"
)

// tpccModel executes TPC-C's transactions one after the other, on maps. It has only the types of
// rows, inputs and outputs in common with examples/tpcc, and nothing with package service.
type tpccModel struct {
	warehouses map[int32]*spec.Warehouse
	districts  map[spec.DistrictKey]*spec.District
	customers  map[spec.CustomerKey]*spec.Customer
	orders     map[spec.OrderKey]*spec.Order
	open       map[spec.OrderKey]*spec.NewOrder
	lines      map[spec.LineKey]*spec.Line
	items      map[int32]*spec.Item
	stock      map[spec.StockKey]*spec.Stock
}

func addRows[K comparable, R any](table *map[K]*R, entries []spec.Entry[K, R]) {
	if *table == nil {
		*table = map[K]*R{}
	}
	for _, e := range entries {
		(*table)[e.Key] = &e.Row
	}
}

func (m *tpccModel) load(b spec.Batch) {
	addRows(&m.warehouses, b.Warehouses)
	addRows(&m.districts, b.Districts)
	addRows(&m.customers, b.Customers)
	addRows(&m.orders, b.Orders)
	addRows(&m.open, b.NewOrders)
	addRows(&m.lines, b.Lines)
	addRows(&m.items, b.Items)
	addRows(&m.stock, b.Stock)
}

// The transactions, as the log has them.
type (
	tpccOrdered struct {
		Order      spec.OrderKey
		CustomerID int32
		At         time.Time
		Lines      []spec.Line
	}
	tpccDelivered struct {
		CarrierID int32
		At        time.Time
		Parcels   []tpccParcel
	}
	tpccParcel struct {
		Order                 spec.OrderKey
		LineCount, CustomerID int32
		Amount                int64
	}
)

func (m *tpccModel) stockOf(warehouse, item int32) *spec.Stock {
	return m.stock[spec.StockKey{WarehouseID: warehouse, ItemID: item}]
}

// order executes a New-Order, and returns the transaction that the log must have.
func (m *tpccModel) order(in spec.NewOrderInput, at time.Time) tpccOrdered {
	home := in.Customer.District()
	tx := tpccOrdered{Order: home.Order(m.districts[home].NextOrderID), CustomerID: in.Customer.ID, At: at}
	m.districts[home].NextOrderID++
	m.orders[tx.Order] = &spec.Order{CustomerID: in.Customer.ID, EnteredAt: at, LineCount: int32(len(in.Lines))}
	m.open[tx.Order] = &spec.NewOrder{}
	for i, l := range in.Lines {
		s := m.stockOf(l.SupplierID, l.ItemID)
		if s.Quantity < l.Quantity+10 {
			s.Quantity += 91
		}
		s.Quantity -= l.Quantity
		s.YTD += l.Quantity
		s.OrderCount++
		if l.SupplierID != home.WarehouseID {
			s.RemoteCount++
		}
		line := spec.Line{
			ItemID: l.ItemID, SupplierID: l.SupplierID, Quantity: l.Quantity,
			Amount: int64(l.Quantity) * m.items[l.ItemID].Price, DistInfo: s.DistInfo(home.ID),
		}
		m.lines[tx.Order.Line(int32(i+1))] = &line
		tx.Lines = append(tx.Lines, line)
	}
	return tx
}

func (m *tpccModel) confirmation(tx tpccOrdered) spec.NewOrderOutput {
	home := tx.Order.District()
	c := m.customers[home.Customer(tx.CustomerID)]
	out := spec.NewOrderOutput{
		OrderID: tx.Order.ID, EnteredAt: tx.At, LastName: c.LastName, Credit: c.Credit, Discount: c.Discount,
		WarehouseTax: m.warehouses[home.WarehouseID].Tax, DistrictTax: m.districts[home].Tax,
	}
	for _, l := range tx.Lines {
		item := m.items[l.ItemID]
		s := m.stockOf(l.SupplierID, l.ItemID)
		out.Lines = append(out.Lines, spec.LineOutput{
			Name: item.Name, Price: item.Price, Amount: l.Amount, InStock: s.Quantity,
			Brand: strings.Contains(item.Data, "ORIGINAL") && strings.Contains(s.Data, "ORIGINAL"),
		})
		out.Total += l.Amount
	}
	out.Total = out.Total * int64(10_000-out.Discount) * int64(10_000+out.WarehouseTax+out.DistrictTax) / 100_000_000
	return out
}

func (m *tpccModel) customer(in spec.CustomerInput) spec.CustomerKey {
	if in.LastName == "" {
		return in.District.Customer(in.ID)
	}
	var all []spec.CustomerKey
	for key, c := range m.customers {
		if key.District() == in.District && c.LastName == in.LastName {
			all = append(all, key)
		}
	}
	slices.SortFunc(all, func(a, b spec.CustomerKey) int {
		return cmp.Compare(m.customers[a].FirstName, m.customers[b].FirstName)
	})
	return all[(len(all)+1)/2-1]
}

// pay executes a Payment, and returns the transaction that the log must have.
func (m *tpccModel) pay(in spec.PaymentInput, at time.Time) spec.History {
	warehouse := m.warehouses[in.District.WarehouseID]
	district := m.districts[in.District]
	key := m.customer(in.Customer)
	c := m.customers[key]
	warehouse.YTD += in.Amount
	district.YTD += in.Amount
	c.Balance -= in.Amount
	c.YTDPayment += in.Amount
	c.PaymentCount++
	if c.Credit == "BC" {
		c.Data = fmt.Sprintf("%d %d %d %d %d %d %s",
			key.ID, key.DistrictID, key.WarehouseID, in.District.ID, in.District.WarehouseID, in.Amount, c.Data)
		c.Data = c.Data[:min(500, len(c.Data))]
	}
	return spec.History{
		CustomerWarehouseID: key.WarehouseID, CustomerDistrictID: key.DistrictID, CustomerID: key.ID,
		WarehouseID: in.District.WarehouseID, DistrictID: in.District.ID,
		PaidAt: at, Amount: in.Amount, Data: warehouse.Name + "    " + district.Name,
	}
}

func (m *tpccModel) receipt(in spec.PaymentInput, at time.Time) spec.PaymentOutput {
	key := m.customer(in.Customer)
	c := m.customers[key]
	out := spec.PaymentOutput{
		PaidAt: at, Warehouse: m.warehouses[in.District.WarehouseID].Address, District: m.districts[in.District].Address,
		CustomerID: key.ID, Customer: c.Profile, Balance: c.Balance,
	}
	if c.Credit == "BC" {
		out.Data = c.Data[:200]
	}
	return out
}

// tpccTour is a request for a delivery.
type tpccTour struct {
	spec.DeliveryInput
	DistrictID int32 // 0: all
}

func (t tpccTour) visits(district spec.DistrictKey) bool {
	return district.WarehouseID == t.WarehouseID && (t.DistrictID == 0 || t.DistrictID == district.ID)
}

func (m *tpccModel) oldestOpen(in tpccTour) (out spec.DeliveryOutput) {
	for key := range m.open {
		oldest := &out.OrderIDs[key.DistrictID-1]
		if in.visits(key.District()) && (*oldest == 0 || key.ID < *oldest) {
			*oldest = key.ID
		}
	}
	return out
}

// deliver executes a Delivery, and returns the transaction that the log must have.
func (m *tpccModel) deliver(in tpccTour, at time.Time) tpccDelivered {
	tx := tpccDelivered{CarrierID: in.CarrierID, At: at}
	for i, id := range m.oldestOpen(in).OrderIDs {
		if id == 0 {
			continue
		}
		key := spec.OrderKey{WarehouseID: in.WarehouseID, DistrictID: int32(i + 1), ID: id}
		delete(m.open, key)
		order := m.orders[key]
		order.CarrierID = &in.CarrierID
		parcel := tpccParcel{Order: key, LineCount: order.LineCount, CustomerID: order.CustomerID}
		for n := range order.LineCount {
			line := m.lines[key.Line(n+1)]
			line.DeliveredAt = &at
			parcel.Amount += line.Amount
		}
		c := m.customers[key.District().Customer(order.CustomerID)]
		c.Balance += parcel.Amount
		c.DeliveryCount++
		tx.Parcels = append(tx.Parcels, parcel)
	}
	return tx
}

func (m *tpccModel) orderStatus(in spec.OrderStatusInput) spec.OrderStatusOutput {
	key := m.customer(in.Customer)
	c := m.customers[key]
	last := key.District().Order(m.districts[key.District()].NextOrderID - 1)
	for m.orders[last].CustomerID != key.ID {
		last.ID--
	}
	order := m.orders[last]
	out := spec.OrderStatusOutput{
		CustomerID: key.ID, Name: c.Name, Balance: c.Balance,
		OrderID: last.ID, EnteredAt: order.EnteredAt, CarrierID: order.CarrierID,
	}
	for n := range order.LineCount {
		l := m.lines[last.Line(n+1)]
		wanted := spec.LineInput{ItemID: l.ItemID, SupplierID: l.SupplierID, Quantity: l.Quantity}
		out.Lines = append(out.Lines, spec.LineStatus{LineInput: wanted, Amount: l.Amount, DeliveredAt: l.DeliveredAt})
	}
	return out
}

func (m *tpccModel) stockLevel(in spec.StockLevelInput) spec.StockLevelOutput {
	low := map[int32]bool{}
	next := m.districts[in.District].NextOrderID
	for id := max(1, next-20); id < next; id++ {
		order := in.District.Order(id)
		for n := range m.orders[order].LineCount {
			item := m.lines[order.Line(n+1)].ItemID
			if m.stockOf(in.District.WarehouseID, item).Quantity < in.Threshold {
				low[item] = true
			}
		}
	}
	return spec.StockLevelOutput{LowStock: int32(len(low))}
}
