package main

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	db "github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// options are those of a service on a log in memory.
func options(log *waltztest.Log, database service.Database) service.Options {
	return service.Options{
		Name: "seats", Log: waltztest.Address, Schemes: []waltz.Scheme{log.Scheme()}, Database: database,
		Logger: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
	}
}

// run runs an instance until the test ends or calls stop. It must not end by itself.
func run(t *testing.T, o service.Options, kinds ...service.Event) (_ *service.Service, stop func()) {
	s, err := service.Open(t.Context(), o, kinds...)
	require.NoError(t, err)
	ctx, end := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- s.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		end()
		require.NoError(t, <-ended)
	})
	t.Cleanup(stop)
	return s, stop
}

func put(t *testing.T, s *service.Service, transaction any) error {
	_, err := s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(transaction) })
	return err
}

// A new column needs a new version. Both versions sell seats side by side.
func TestNewColumn(t *testing.T) {
	dir := t.TempDir()
	o := options(waltztest.New(t, 1), db.At(filepath.Join(dir, "seats.db")))
	old, _ := run(t, o, booked)
	require.NoError(t, put(t, old, Booking{"A1", 17}))
	require.NoError(t, old.CatchUp(t.Context()))

	type Seat struct {
		Customer int64
		Balcony  bool // is new
	}
	seats := service.NewTable[string, Seat]("seats")
	booked := service.Apply("booked", func(w *service.Writes, b Booking) {
		seats.Insert(w, b.Seat, Seat{b.Customer, b.Seat >= "M"})
	}, seats)

	_, err := service.Open(t.Context(), o, booked)
	require.ErrorContains(t, err, "its columns have changed: set Options.Version to 2")
	o.Version = 2
	next, _ := run(t, o, booked)

	require.FileExists(t, filepath.Join(dir, "seats_v2.db"))
	require.NoError(t, put(t, old, Booking{"M1", 17}))
	require.NoError(t, put(t, next, Booking{"M2", 18}))
	require.Equal(t, service.CodeDeclined, next.CodeOf(put(t, next, Booking{"M1", 18})))
	require.Equal(t, service.CodeDeclined, old.CodeOf(put(t, old, Booking{"M2", 17})))
	seat, err := seats.Get(t.Context(), next, "M1")
	require.NoError(t, err)
	require.Equal(t, Seat{17, true}, seat)
}

// A release with a new kind and a new field can be rolled back until it has used them.
func TestRollback(t *testing.T) {
	o := options(waltztest.New(t, 1), db.At(filepath.Join(t.TempDir(), "seats.db")))
	type Priced struct {
		Seat     string
		Customer int64
		Price    int64 `json:",omitzero"` // is new, and is not in the log while it is 0
	}
	priced := service.Apply("booked", func(w *service.Writes, p Priced) { seats.Insert(w, p.Seat, Booking{p.Seat, p.Customer}) }, seats)
	deploy := func(transaction any, kinds ...service.Event) {
		s, stop := run(t, o, kinds...)
		defer stop()
		require.NoError(t, put(t, s, transaction))
		require.NoError(t, s.CatchUp(t.Context()))
	}
	deploy(Booking{"A1", 17}, booked)
	deploy(Priced{"A2", 17, 0}, priced, cancelled)
	deploy(Booking{"A3", 17}, booked)

	deploy(Priced{"A4", 17, 30}, priced, cancelled)
	deploy(Cancellation{"A4", 17}, priced, cancelled)
	_, err := service.Open(t.Context(), o, booked)
	require.ErrorContains(t, err, `the kind "cancelled" is missing`)
	require.ErrorContains(t, err, `the field Price of the kind "booked" is missing`)
	deploy(Booking{"A5", 17}, booked.Ignoring("Price"), service.Ignore("cancelled"))
}
