package waltztest_test

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

type booking struct{ Seat, Customer string }

var seats = service.NewEntity("seat", func(ctx context.Context, v service.View, seat string) (customer string, err error) {
	err = v.QueryRow(ctx, `SELECT customer FROM seats WHERE seat = ?`, seat).Scan(&customer)
	return customer, err
})

// theatre returns a function that opens a service that sells seats.
func theatre(changes service.Change[booking]) func(t *testing.T, log *waltztest.Log) *service.Service {
	return func(t *testing.T, log *waltztest.Log) *service.Service {
		s, err := service.Open(t.Context(), service.Options{
			Name: "seats", Log: waltztest.Address, Schemes: []waltz.Scheme{log.Scheme()},
			Database: sqlite.At(filepath.Join(t.TempDir(), "seats.db")),
			Tables:   []string{`CREATE TABLE seats (seat TEXT PRIMARY KEY, customer TEXT NOT NULL)`},
			Logger:   slog.New(slog.DiscardHandler), MemoryMax: -1,
		}, service.On("booked", func(ctx context.Context, tx service.Tx, b booking) error {
			return tx.Exec(ctx, `INSERT INTO seats VALUES (?, ?) ON CONFLICT DO NOTHING`, b.Seat, b.Customer)
		}, changes))
		require.NoError(t, err)
		ended := make(chan error)
		go func() { ended <- s.Run(t.Context()) }()
		t.Cleanup(func() { require.NoError(t, <-ended) })
		return s
	}
}

func catchUp(ctx context.Context, s *service.Service) error { return s.CatchUp(ctx) }

// calls are customers who book a seat.
func calls(all ...booking) map[string]func(context.Context, *service.Service) error {
	calls := map[string]func(context.Context, *service.Service) error{}
	for _, b := range all {
		calls[b.Customer] = func(ctx context.Context, s *service.Service) error {
			_, err := s.Decide(ctx, "", func(d *service.Decision) error {
				customer, err := seats.Read(d, b.Seat)
				if err != nil {
					return err
				}
				if customer != "" {
					return service.Decline(errors.New("taken"))
				}
				return d.Put(b)
			})
			return err
		}
	}
	return calls
}

func TestCheckLocks(t *testing.T) {
	open := theatre(service.Changes(seats, func(b booking) string { return b.Seat }))
	waltztest.CheckLocks(t, 1, open, catchUp, calls(booking{"A1", "Ada"}, booking{"A1", "Bob"}, booking{"A2", "Eve"}))
}

// If nobody says that a booking changes the seat, the service refuses it.
func TestCheckLocksReportsARefusalForAMissingLock(t *testing.T) {
	mistakes := waltztest.LockMistakes(t, 1, theatre(service.ChangesNothing[booking]()), catchUp, calls(booking{"A1", "Ada"}))
	require.Len(t, mistakes, 1)
	require.Regexp(t, `^Ada lacks a lock: .*the kind "booked" changes the entity "seat", and does not say so`, mistakes[0])
}

// If a booking names the wrong seat, two customers can get the same one.
func TestCheckLocksFindsAMissingLock(t *testing.T) {
	open := theatre(service.Changes(seats, func(b booking) string { return b.Customer }))
	mistakes := waltztest.LockMistakes(t, 1, open, catchUp, calls(booking{"A1", "Ada"}, booking{"A2", "Eve"}))
	require.Len(t, mistakes, 2, "Ada twice, and Eve twice") // neither minds the other
	require.Contains(t, mistakes[0], "Ada depends on something that Ada changes, and has no lock for it, or one that is too weak")
	require.Regexp(t, `(?s)without seeing that, and committed:\n\tpartition 0, header \d+: {"Seat":"A1","Customer":"Ada"}\nafter Ada, it commits:\n\tnothing$`, mistakes[0])
}
