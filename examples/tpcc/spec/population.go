package spec

import (
	"context"
	"encoding/binary"
	"iter"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"
)

// Entry is a row with its key.
type Entry[K, R any] struct {
	Key K
	Row R
}

// Batch is a part of the population, with about 100 rows.
type Batch struct {
	Items      []Entry[int32, Item]           `json:",omitempty"`
	Warehouses []Entry[int32, Warehouse]      `json:",omitempty"`
	Stock      []Entry[StockKey, Stock]       `json:",omitempty"`
	Districts  []Entry[DistrictKey, District] `json:",omitempty"`
	Customers  []Entry[CustomerKey, Customer] `json:",omitempty"`
	History    []Entry[uuid.UUID, History]    `json:",omitempty"`
	Orders     []Entry[OrderKey, Order]       `json:",omitempty"`
	NewOrders  []Entry[OrderKey, NewOrder]    `json:",omitempty"`
	Lines      []Entry[LineKey, Line]         `json:",omitempty"`
}

// Rows returns the number of rows.
func (b *Batch) Rows() int {
	return len(b.Items) + len(b.Warehouses) + len(b.Stock) + len(b.Districts) + len(b.Customers) +
		len(b.History) + len(b.Orders) + len(b.NewOrders) + len(b.Lines)
}

// Load fills an empty system. It calls progress with the number of rows so far.
func Load(ctx context.Context, system System, scale Scale, progress func(rows int)) error {
	loaders, running := errgroup.WithContext(ctx)
	loaders.SetLimit(16)
	rows := 0
	for batch := range Population(scale) {
		if running.Err() != nil {
			break
		}
		loaders.Go(func() error { return system.Load(running, batch) })
		rows += batch.Rows()
		progress(rows)
	}
	if err := loaders.Wait(); err != nil {
		return err
	}
	return system.CatchUp(ctx)
}

// Population returns the rows of clause 4.3.3.1. They are the same in each call.
func Population(scale Scale) iter.Seq[Batch] {
	return func(yield func(Batch) bool) {
		p := &populator{random: newRandom(0, 0), scale: scale, at: time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)}
		for range p.addAll {
			if p.batch.Rows() < 100 {
				continue
			}
			if !yield(p.batch) {
				return
			}
			p.batch = Batch{}
		}
		if p.batch.Rows() > 0 {
			yield(p.batch)
		}
	}
}

// firstPayment is what each customer has paid at the start.
const firstPayment = 10_00

type populator struct {
	random
	scale Scale
	at    time.Time
	batch Batch
}

// addAll adds all rows to the batch. It yields wherever a batch may end.
func (p *populator) addAll(yield func() bool) {
	for item := range p.scale.Items {
		p.addItem(item + 1)
		if !yield() {
			return
		}
	}
	for warehouse := range p.scale.Warehouses {
		p.addWarehouse(warehouse + 1)
	}
	for n := range p.scale.Warehouses * Districts {
		district := DistrictKey{n/Districts + 1, n%Districts + 1}
		p.addDistrict(district)
		for i, buyer := range p.Perm(int(p.scale.Customers)) {
			p.addCustomer(district.Customer(int32(i + 1)))
			p.addOrder(district.Order(int32(i+1)), int32(buyer+1))
			if !yield() {
				return
			}
		}
	}
	for n := range p.scale.Warehouses * p.scale.Items {
		p.addStock(StockKey{n/p.scale.Items + 1, n%p.scale.Items + 1})
		if !yield() {
			return
		}
	}
}

func add[K, R any](to *[]Entry[K, R], key K, row R) { *to = append(*to, Entry[K, R]{key, row}) }

func (p *populator) addItem(id int32) {
	add(&p.batch.Items, id, Item{
		ImageID: p.between(1, 10_000), Name: p.text(14, 24), Price: int64(p.between(1_00, 100_00)), Data: p.itemData(),
	})
}

func (p *populator) addWarehouse(id int32) {
	add(&p.batch.Warehouses, id, Warehouse{
		Name: p.text(6, 10), Address: p.address(), Tax: p.between(0, 2000),
		YTD: firstPayment * Districts * int64(p.scale.Customers),
	})
}

func (p *populator) addStock(key StockKey) {
	info := func() string { return p.text(24, 24) }
	add(&p.batch.Stock, key, Stock{
		Quantity: p.between(10, 100), Data: p.itemData(),
		Dist01: info(), Dist02: info(), Dist03: info(), Dist04: info(), Dist05: info(),
		Dist06: info(), Dist07: info(), Dist08: info(), Dist09: info(), Dist10: info(),
	})
}

func (p *populator) addDistrict(key DistrictKey) {
	add(&p.batch.Districts, key, District{
		Name: p.text(6, 10), Address: p.address(), Tax: p.between(0, 2000),
		YTD: firstPayment * int64(p.scale.Customers), NextOrderID: p.scale.Customers + 1,
	})
}

func (p *populator) addCustomer(key CustomerKey) {
	name := key.ID - 1
	if name >= p.scale.LastNames() {
		name = p.nonUniform(255, cLastNameLoad, 0, p.scale.LastNames()-1)
	}
	profile := Profile{
		Name: Name{p.text(8, 16), "OE", LastName(name)}, Address: p.address(), Phone: p.digits(16),
		Since: p.at, Credit: GoodCredit, CreditLimit: 50_000_00, Discount: p.between(0, 5000),
	}
	if p.percent(10) {
		profile.Credit = BadCredit
	}
	add(&p.batch.Customers, key, Customer{
		Profile: profile, Balance: -firstPayment, YTDPayment: firstPayment, PaymentCount: 1, Data: p.text(300, 500),
	})
	var id uuid.UUID
	binary.BigEndian.PutUint64(id[:8], p.Uint64())
	binary.BigEndian.PutUint64(id[8:], p.Uint64())
	add(&p.batch.History, id, History{
		CustomerWarehouseID: key.WarehouseID, CustomerDistrictID: key.DistrictID, CustomerID: key.ID,
		WarehouseID: key.WarehouseID, DistrictID: key.DistrictID,
		PaidAt: p.at, Amount: firstPayment, Data: p.text(12, 24),
	})
}

func (p *populator) addOrder(key OrderKey, customer int32) {
	order := Order{CustomerID: customer, EnteredAt: p.at, LineCount: p.between(5, LinesMax), AllLocal: true}
	delivered := key.ID <= p.scale.delivered()
	if delivered {
		order.CarrierID = new(p.between(1, 10))
	} else {
		add(&p.batch.NewOrders, key, NewOrder{})
	}
	add(&p.batch.Orders, key, order)
	for n := range order.LineCount {
		line := Line{ItemID: p.between(1, p.scale.Items), SupplierID: key.WarehouseID, Quantity: 5, DistInfo: p.text(24, 24)}
		if delivered {
			line.DeliveredAt = &p.at
		} else {
			line.Amount = int64(p.between(1, 9999_99))
		}
		add(&p.batch.Lines, key.Line(n+1), line)
	}
}
