// Package plpgsql is the rival: TPC-C in PostgreSQL alone. Each transaction is one call of a
// function in functions.sql, and so one round trip.
package plpgsql

import (
	"context"
	_ "embed"
	"errors"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/waltz-log/waltz/examples/tpcc/spec"
)

var (
	//go:embed tables.sql
	tables string
	//go:embed functions.sql
	functions string
)

// System is a [spec.System] on a pool of connections.
type System struct{ pool *pgxpool.Pool }

// Open connects to a database, and creates the tables and functions if it has none. The address
// may set the size of the pool with pool_max_conns.
func Open(ctx context.Context, address string) (*System, error) {
	config, err := pgxpool.ParseConfig(address)
	if err != nil {
		return nil, err
	}
	// Otherwise PostgreSQL plans the statements with arrays again in each call.
	config.ConnConfig.RuntimeParams["plan_cache_mode"] = "force_generic_plan"
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	var created bool
	err = pool.QueryRow(ctx, `SELECT to_regproc('new_order') IS NOT NULL`).Scan(&created)
	if err == nil && !created {
		_, err = pool.Exec(ctx, tables+functions)
	}
	if err != nil {
		pool.Close()
		return nil, err
	}
	return &System{pool}, nil
}

// Close closes the connections.
func (s *System) Close() { s.pool.Close() }

// CatchUp has nothing to wait for.
func (s *System) CatchUp(context.Context) error { return nil }

// NewOrder calls new_order.
func (s *System) NewOrder(ctx context.Context, in spec.NewOrderInput) (out spec.NewOrderOutput, _ error) {
	var (
		items, suppliers, quantities, inStock []int32
		names                                 []string
		prices, amounts                       []int64
		brands                                []bool
	)
	for _, l := range in.Lines {
		items = append(items, l.ItemID)
		suppliers = append(suppliers, l.SupplierID)
		quantities = append(quantities, l.Quantity)
	}
	c := in.Customer
	row := s.pool.QueryRow(ctx, `SELECT * FROM new_order($1, $2, $3, $4, $5, $6)`,
		c.WarehouseID, c.DistrictID, c.ID, items, suppliers, quantities)
	err := row.Scan(&out.OrderID, &out.EnteredAt, &out.LastName, &out.Credit, &out.Discount,
		&out.WarehouseTax, &out.DistrictTax, &out.Total, &names, &prices, &amounts, &inStock, &brands)
	if raised, is := errors.AsType[*pgconn.PgError](err); is && raised.Code == "TPCC1" {
		return out, spec.ErrUnusedItem
	}
	if err != nil {
		return out, err
	}
	for i, name := range names {
		out.Lines = append(out.Lines, spec.LineOutput{Name: name, Price: prices[i], Amount: amounts[i], InStock: inStock[i], Brand: brands[i]})
	}
	return out, nil
}

// Payment calls payment.
func (s *System) Payment(ctx context.Context, in spec.PaymentInput) (out spec.PaymentOutput, _ error) {
	var warehouse, district, name, address []string
	who := in.Customer
	row := s.pool.QueryRow(ctx, `SELECT * FROM payment($1, $2, $3, $4, $5, $6, $7)`,
		in.District.WarehouseID, in.District.ID, who.District.WarehouseID, who.District.ID, who.ID, who.LastName, in.Amount)
	c := &out.Customer
	err := row.Scan(&out.CustomerID, &out.PaidAt, &warehouse, &district, &name, &address,
		&c.Phone, &c.Since, &c.Credit, &c.CreditLimit, &c.Discount, &out.Balance, &out.Data)
	if err != nil {
		return out, err
	}
	out.Warehouse = addressOf(warehouse)
	out.District = addressOf(district)
	c.Name = nameOf(name)
	c.Address = addressOf(address)
	return out, nil
}

// OrderStatus calls order_status.
func (s *System) OrderStatus(ctx context.Context, in spec.OrderStatusInput) (out spec.OrderStatusOutput, _ error) {
	var (
		name                         []string
		items, suppliers, quantities []int32
		amounts                      []int64
		dates                        []*time.Time
	)
	who := in.Customer
	row := s.pool.QueryRow(ctx, `SELECT * FROM order_status($1, $2, $3, $4)`,
		who.District.WarehouseID, who.District.ID, who.ID, who.LastName)
	err := row.Scan(&out.CustomerID, &name, &out.Balance, &out.OrderID, &out.EnteredAt, &out.CarrierID,
		&items, &suppliers, &quantities, &amounts, &dates)
	if err != nil {
		return out, err
	}
	out.Name = nameOf(name)
	for i, item := range items {
		ordered := spec.LineInput{ItemID: item, SupplierID: suppliers[i], Quantity: quantities[i]}
		out.Lines = append(out.Lines, spec.LineStatus{LineInput: ordered, Amount: amounts[i], DeliveredAt: dates[i]})
	}
	return out, nil
}

// Delivery calls delivery.
func (s *System) Delivery(ctx context.Context, in spec.DeliveryInput) (out spec.DeliveryOutput, _ error) {
	var orders []int32
	err := s.pool.QueryRow(ctx, `SELECT delivery($1, $2)`, in.WarehouseID, in.CarrierID).Scan(&orders)
	copy(out.OrderIDs[:], orders)
	return out, err
}

// StockLevel calls stock_level.
func (s *System) StockLevel(ctx context.Context, in spec.StockLevelInput) (out spec.StockLevelOutput, _ error) {
	row := s.pool.QueryRow(ctx, `SELECT stock_level($1, $2, $3)`, in.District.WarehouseID, in.District.ID, in.Threshold)
	err := row.Scan(&out.LowStock)
	return out, err
}

func addressOf(a []string) spec.Address {
	return spec.Address{Street1: a[0], Street2: a[1], City: a[2], State: a[3], Zip: a[4]}
}

func nameOf(n []string) spec.Name {
	return spec.Name{FirstName: n[0], MiddleName: n[1], LastName: n[2]}
}
