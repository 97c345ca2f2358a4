package wholesale

import (
	"fmt"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/examples/tpcc/spec"
)

// Ordered says that a customer has placed an order.
type Ordered struct {
	Order      spec.OrderKey
	CustomerID int32
	At         time.Time
	Lines      []spec.Line
}

var ordered = service.Apply("ordered", func(w *service.Writes, o Ordered) {
	districts.Update(w, o.Order.District(), func(d *spec.District) { d.NextOrderID++ })
	allLocal := true
	for i, line := range o.Lines {
		remote := line.SupplierID != o.Order.WarehouseID
		allLocal = allLocal && !remote
		lines.Put(w, o.Order.Line(int32(i+1)), line)
		stock.Update(w, stockOf(line.SupplierID, line.ItemID), func(s *spec.Stock) { take(s, line.Quantity, remote) })
	}
	orders.Put(w, o.Order, spec.Order{CustomerID: o.CustomerID, EnteredAt: o.At, LineCount: int32(len(o.Lines)), AllLocal: allLocal})
	newOrders.Put(w, o.Order, spec.NewOrder{})
}, districts, lines, stock, orders, newOrders)

func stockOf(warehouse, item int32) spec.StockKey {
	return spec.StockKey{WarehouseID: warehouse, ItemID: item}
}

// take takes pieces from the stock, which is refilled when it runs low.
func take(s *spec.Stock, quantity int32, remote bool) {
	s.Quantity -= quantity
	if s.Quantity < 10 {
		s.Quantity += 91
	}
	s.YTD += quantity
	s.OrderCount++
	if remote {
		s.RemoteCount++
	}
}

// newOrder places an order, and confirms it. The confirmation is not in the log.
func newOrder(d *service.Decision, in spec.NewOrderInput) (out spec.NewOrderOutput, _ error) {
	o, err := service.PutOnce(d, placeOrder, in)
	if err != nil {
		return out, err
	}
	// From here on, the rows are as the order leaves them.
	warehouse, err := warehouses.Read(d, o.Order.WarehouseID)
	if err != nil {
		return out, err
	}
	district, err := districts.Read(d, o.Order.District())
	if err != nil {
		return out, err
	}
	customer, err := customers.Read(d, in.Customer)
	if err != nil {
		return out, err
	}
	out = spec.NewOrderOutput{
		OrderID: o.Order.ID, EnteredAt: o.At, LastName: customer.LastName, Credit: customer.Credit,
		Discount: customer.Discount, WarehouseTax: warehouse.Tax, DistrictTax: district.Tax,
	}
	var sum int64
	for _, line := range o.Lines {
		confirmed, err := confirmLine(d, line)
		if err != nil {
			return out, err
		}
		out.Lines = append(out.Lines, confirmed)
		sum += line.Amount
	}
	const whole = 10_000
	out.Total = sum * int64(whole-customer.Discount) * int64(whole+warehouse.Tax+district.Tax) / (whole * whole)
	return out, nil
}

func placeOrder(d *service.Decision, in spec.NewOrderInput) (o Ordered, _ error) {
	if len(in.Lines) < 1 || len(in.Lines) > spec.LinesMax {
		return o, service.Invalid(fmt.Errorf("an order must have 1 to %d lines", spec.LinesMax))
	}
	customers.Prefetch(d, in.Customer)
	for _, line := range in.Lines {
		items.Prefetch(d, line.ItemID)
		stock.Prefetch(d, stockOf(line.SupplierID, line.ItemID))
	}
	if _, err := customers.Read(d, in.Customer); err != nil {
		return o, err
	}
	home := in.Customer.District()
	o = Ordered{CustomerID: in.Customer.ID, At: d.Now()}
	for _, wanted := range in.Lines {
		line, err := priceLine(d, home, wanted)
		if err != nil {
			return o, err
		}
		o.Lines = append(o.Lines, line)
	}
	district, err := districts.Read(d, home)
	o.Order = home.Order(district.NextOrderID)
	// Put reads an order before it replaces it, because it may have to leave a group of ordersOf.
	prefetchComing(d, orders, o.Order)
	return o, err
}

func priceLine(d *service.Decision, home spec.DistrictKey, in spec.LineInput) (line spec.Line, _ error) {
	if in.Quantity < 1 || in.Quantity > spec.QuantityMax {
		return line, service.Invalid(fmt.Errorf("a quantity must be 1 to %d", spec.QuantityMax))
	}
	item, found, err := items.Find(d, in.ItemID)
	if err != nil {
		return line, err
	}
	if !found {
		return line, service.Decline(spec.ErrUnusedItem)
	}
	s, err := stock.Read(d, stockOf(in.SupplierID, in.ItemID))
	return spec.Line{
		ItemID: in.ItemID, SupplierID: in.SupplierID, Quantity: in.Quantity,
		Amount: item.Price * int64(in.Quantity), DistInfo: s.DistInfo(home.ID),
	}, err
}

func confirmLine(d *service.Decision, line spec.Line) (spec.LineOutput, error) {
	item, err := items.Read(d, line.ItemID)
	if err != nil {
		return spec.LineOutput{}, err
	}
	s, err := stock.Read(d, stockOf(line.SupplierID, line.ItemID))
	brand := strings.Contains(item.Data, spec.Original) && strings.Contains(s.Data, spec.Original)
	return spec.LineOutput{Name: item.Name, Price: item.Price, Amount: line.Amount, InStock: s.Quantity, Brand: brand}, err
}
