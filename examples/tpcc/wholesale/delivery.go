package wholesale

import (
	"errors"
	"time"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/examples/tpcc/spec"
)

// Delivered says that a carrier has delivered up to one order of each district of a warehouse.
type Delivered struct {
	CarrierID int32
	At        time.Time
	Parcels   []Parcel
}

// Parcel is a delivered order.
type Parcel struct {
	Order      spec.OrderKey
	LineCount  int32
	CustomerID int32
	Amount     int64 // is added to the customer's balance
}

func (p *Parcel) customer() spec.CustomerKey { return p.Order.District().Customer(p.CustomerID) }

var delivered = service.Apply("delivered", func(w *service.Writes, e Delivered) {
	for _, p := range e.Parcels {
		newOrders.Delete(w, p.Order)
		orders.Update(w, p.Order, func(o *spec.Order) { o.CarrierID = &e.CarrierID })
		for _, key := range lineKeys(p.Order, p.LineCount) {
			lines.Update(w, key, func(l *spec.Line) { l.DeliveredAt = &e.At })
		}
		customers.Update(w, p.customer(), func(c *spec.Customer) {
			c.Balance += p.Amount
			c.DeliveryCount++
		})
	}
}, newOrders, orders, lines, customers)

// Tour asks for a delivery in one district, or in all of them. The specification allows both.
type Tour struct {
	spec.DeliveryInput
	DistrictID int32 // 0: all ten in one transaction, which changes about 130 rows
	// After is a hint: an order that was delivered lately, or 0. A wrong one only costs time.
	After int32 `json:",omitempty"`
}

// delivery delivers the oldest open order of each district of a tour.
func delivery(d *service.Decision, in Tour) (out spec.DeliveryOutput, _ error) {
	e, err := service.PutOnce(d, deliver, in)
	for _, p := range e.Parcels {
		out.OrderIDs[p.Order.DistrictID-1] = p.Order.ID
	}
	return out, err
}

func deliver(d *service.Decision, in Tour) (e Delivered, _ error) {
	if in.CarrierID < 1 || in.CarrierID > 10 {
		return e, service.Invalid(errors.New("a carrier must be 1 to 10"))
	}
	if in.DistrictID < 0 || in.DistrictID > spec.Districts {
		return e, service.Invalid(errors.New("a district must be 1 to 10, or 0 for all"))
	}
	oldest, err := oldestOpenOrders(d, in)
	if err != nil {
		return e, err
	}
	if len(oldest) == 0 {
		return e, service.Unchanged()
	}
	// Each step prefetches what the next one reads, for all districts together.
	orders.Prefetch(d, oldest...)
	e = Delivered{CarrierID: in.CarrierID, At: d.Now()}
	for _, key := range oldest {
		order, err := orders.Read(d, key)
		if err != nil {
			return e, err
		}
		p := Parcel{Order: key, LineCount: order.LineCount, CustomerID: order.CustomerID}
		lines.Prefetch(d, lineKeys(key, p.LineCount)...)
		customers.Prefetch(d, p.customer())
		e.Parcels = append(e.Parcels, p)
	}
	for i, p := range e.Parcels {
		all, err := readLines(d, p.Order, p.LineCount)
		if err != nil {
			return e, err
		}
		for _, line := range all {
			e.Parcels[i].Amount += line.Amount
		}
	}
	return e, nil
}

// oldestOpenOrders skips a district that has none.
func oldestOpenOrders(d *service.Decision, in Tour) (all []spec.OrderKey, _ error) {
	for id := int32(1); id <= spec.Districts; id++ {
		if in.DistrictID != 0 && in.DistrictID != id {
			continue
		}
		district := spec.DistrictKey{WarehouseID: in.WarehouseID, ID: id}
		oldest, found, err := oldestOpenOrder(d, district, in.After)
		if err != nil {
			return nil, err
		}
		if found {
			all = append(all, oldest)
			prefetchComing(d, orders, oldest)
			prefetchComing(d, newOrders, oldest)
		}
		if found && in.DistrictID != 0 { // a whole tour has no locks to spare
			prefetchComingLines(d, oldest)
		}
	}
	return all, nil
}

// oldestOpenOrder first looks behind a delivered order, because open orders have no gaps. That locks
// a few rows. The group has one lock, so its reader conflicts with each new order of the district.
func oldestOpenOrder(d *service.Decision, district spec.DistrictKey, after int32) (_ spec.OrderKey, found bool, _ error) {
	const stepsMax = 8
	if after > 0 && !newOrders.Has(d, district.Order(after)) {
		for step := range int32(stepsMax) {
			if key := district.Order(after + step + 1); newOrders.Has(d, key) {
				return key, true, nil
			}
		}
	}
	oldest, found, err := openOrders.First(d, district, service.Range[spec.OrderKey]{})
	return oldest.Key, found, err
}
