// Package cinema sells seats with its own SQL, where examples/seats lets Waltz keep the table. Its
// statements are for SQLite and PostgreSQL.
package cinema

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/applier/service"
)

// Cart says that a customer has bought some seats, all or none.
type Cart struct {
	Seats    []int32
	Customer int64
}

const createSeats = `CREATE TABLE seats (seat INTEGER PRIMARY KEY, customer BIGINT NOT NULL)`

// seats is what decisions read: who has a seat. Without a row, that is 0.
var seats = service.NewEntity("seat", func(ctx context.Context, view service.View, seat int32) (customer int64, err error) {
	err = view.QueryRow(ctx, `SELECT customer FROM seats WHERE seat = $1`, seat).Scan(&customer)
	return customer, err
}).Together()

// insert is the handler that brings a cart from the log into the table.
func insert(ctx context.Context, tx service.Tx, c Cart) error {
	for _, seat := range c.Seats {
		if err := tx.Exec(ctx, `INSERT INTO seats (seat, customer) VALUES ($1, $2)`, seat, c.Customer); err != nil {
			return err
		}
	}
	return nil
}

var bought = service.On("bought", insert, service.ChangesEach(seats, func(c Cart) []int32 { return c.Seats }))

// Open opens the cinema.
func Open(ctx context.Context, o service.Options) (*service.Service, error) {
	o.Tables = []string{createSeats}
	return service.Open(ctx, o, bought, service.Commits("bought"))
}

// Buy is the decision. It refuses everything at which the handler would fail.
func Buy(d *service.Decision, c Cart) error {
	if len(c.Seats) == 0 || c.Customer < 1 {
		return service.Invalid(errors.New("want seats and a customer"))
	}
	inCart := map[int32]bool{}
	for _, seat := range c.Seats {
		customer, err := seats.Read(d, seat)
		if err != nil {
			return err
		}
		if customer != 0 || inCart[seat] {
			return service.Decline(errors.New("a seat is taken"))
		}
		inCart[seat] = true
	}
	return d.Put(c)
}
