package cinema

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func options(t *testing.T, log *waltztest.Log) service.Options {
	return service.Options{
		Name: "cinema", Log: waltztest.Address, Schemes: []waltz.Scheme{log.Scheme()},
		Database: sqlite.At(filepath.Join(t.TempDir(), "cinema.db")),
	}
}

// run runs a service until the test ends.
func run(t *testing.T, s *service.Service) *service.Service {
	ended := make(chan error)
	go func() { ended <- s.Run(t.Context()) }()
	t.Cleanup(func() { require.NoError(t, <-ended) })
	return s
}

func buy(customer int64, seats ...int32) func(context.Context, *service.Service) error {
	return func(ctx context.Context, s *service.Service) error {
		_, err := s.Decide(ctx, "", func(d *service.Decision) error { return Buy(d, Cart{seats, customer}) })
		return err
	}
}

// Whatever two customers do at the same moment, it ends as if they had come one after the other.
func TestLocks(t *testing.T) {
	open := func(t *testing.T, log *waltztest.Log) *service.Service {
		o := options(t, log)
		o.MemoryMax = -1 // so that decisions read the table
		s, err := Open(t.Context(), o)
		require.NoError(t, err)
		return run(t, s)
	}
	catchUp := func(ctx context.Context, s *service.Service) error { return s.CatchUp(ctx) }
	waltztest.CheckLocks(t, 1, open, catchUp, map[string]func(context.Context, *service.Service) error{
		"buy 1 and 2": buy(17, 1, 2),
		"buy 2 and 3": buy(18, 2, 3),
	})
}

// One kind changes a table with own SQL, and one that Waltz keeps.
func TestBothKindsOfTables(t *testing.T) {
	o := options(t, waltztest.New(t, 4))
	o.Tables = []string{createSeats}
	type Customer struct{ Seats int }
	customers := service.NewTable[int64, Customer]("customers")
	counted := service.Apply("bought", func(w *service.Writes, c Cart) {
		customers.Upsert(w, c.Customer, func(row *Customer) { row.Seats += len(c.Seats) })
	}, customers)
	s, err := service.Open(t.Context(), o, bought, counted)
	require.NoError(t, err)
	run(t, s)

	require.NoError(t, buy(17, 1, 2)(t.Context(), s))
	require.Equal(t, service.CodeDeclined, s.CodeOf(buy(17, 2, 3)(t.Context(), s)))
	require.Equal(t, service.CodeDeclined, s.CodeOf(buy(17, 3, 3)(t.Context(), s)))
	row, err := customers.Get(t.Context(), s, 17)
	require.NoError(t, err)
	require.Equal(t, 2, row.Seats)
}

// A table replaces the entity, while the old version goes on selling.
func TestMoveToATable(t *testing.T) {
	o := options(t, waltztest.New(t, 4))
	old, err := Open(t.Context(), o)
	require.NoError(t, err)
	require.NoError(t, buy(17, 1, 2)(t.Context(), run(t, old)))

	type Seat struct{ Customer int64 }
	seats := service.NewTable[int32, Seat]("seats").LockName("seat")
	bought := service.Apply("bought", func(w *service.Writes, c Cart) {
		for _, seat := range c.Seats {
			seats.Insert(w, seat, Seat{c.Customer})
		}
	}, seats)
	o.Version = 2
	s, err := service.Open(t.Context(), o, bought)
	require.NoError(t, err)
	run(t, s)

	sell := func(seats ...int32) service.Code {
		_, err := s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(Cart{seats, 18}) })
		return s.CodeOf(err)
	}
	require.Equal(t, service.CodeDeclined, sell(2, 3))
	require.Equal(t, service.CodeOK, sell(3, 4))
	require.Equal(t, service.CodeDeclined, old.CodeOf(buy(17, 4, 5)(t.Context(), old)))
}
