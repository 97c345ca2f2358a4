package wholesale

import (
	"errors"
	"fmt"

	"github.com/google/uuid"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/examples/tpcc/spec"
)

// Paid says that a customer has paid. It is the new row of the history.
type Paid struct {
	ID uuid.UUID
	spec.History
}

func (p *Paid) district() spec.DistrictKey {
	return spec.DistrictKey{WarehouseID: p.WarehouseID, ID: p.DistrictID}
}

func (p *Paid) customer() spec.CustomerKey {
	return spec.CustomerKey{WarehouseID: p.CustomerWarehouseID, DistrictID: p.CustomerDistrictID, ID: p.CustomerID}
}

var paid = service.Apply("paid", func(w *service.Writes, p Paid) {
	warehouses.Update(w, p.WarehouseID, func(w *spec.Warehouse) { w.YTD += p.Amount })
	districts.Update(w, p.district(), func(d *spec.District) { d.YTD += p.Amount })
	customers.Update(w, p.customer(), func(c *spec.Customer) {
		c.Balance -= p.Amount
		c.YTDPayment += p.Amount
		c.PaymentCount++
		if c.Credit == spec.BadCredit {
			note := fmt.Sprint(p.CustomerID, p.CustomerDistrictID, p.CustomerWarehouseID, p.DistrictID, p.WarehouseID, p.Amount)
			c.Data = fmt.Sprintf("%.500s", note+" "+c.Data)
		}
	})
	history.Put(w, p.ID, p.History)
}, warehouses, districts, customers, history)

// payment takes a payment, and returns its receipt.
func payment(d *service.Decision, in spec.PaymentInput) (out spec.PaymentOutput, _ error) {
	p, err := service.PutOnce(d, pay, in)
	if err != nil {
		return out, err
	}
	warehouse, err := warehouses.Read(d, p.WarehouseID)
	if err != nil {
		return out, err
	}
	district, err := districts.Read(d, p.district())
	if err != nil {
		return out, err
	}
	customer, err := customers.Read(d, p.customer())
	out = spec.PaymentOutput{
		PaidAt: p.PaidAt, Warehouse: warehouse.Address, District: district.Address,
		CustomerID: p.CustomerID, Customer: customer.Profile, Balance: customer.Balance,
	}
	if customer.Credit == spec.BadCredit {
		out.Data = fmt.Sprintf("%.200s", customer.Data)
	}
	return out, err
}

func pay(d *service.Decision, in spec.PaymentInput) (p Paid, _ error) {
	if in.Amount < 1_00 || in.Amount > 5000_00 {
		return p, service.Invalid(errors.New("an amount must be 100 to 500,000 cents"))
	}
	payer, _, err := findCustomer(d, in.Customer)
	if err != nil {
		return p, err
	}
	warehouse, err := warehouses.Read(d, in.District.WarehouseID)
	if err != nil {
		return p, err
	}
	district, err := districts.Read(d, in.District)
	return Paid{d.NewID(), spec.History{
		CustomerWarehouseID: payer.WarehouseID, CustomerDistrictID: payer.DistrictID, CustomerID: payer.ID,
		WarehouseID: in.District.WarehouseID, DistrictID: in.District.ID,
		PaidAt: d.Now(), Amount: in.Amount, Data: warehouse.Name + "    " + district.Name,
	}}, err
}
