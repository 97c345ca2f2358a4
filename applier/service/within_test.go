package service_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
)

func TestGetTakesTheLockWithAnyContext(t *testing.T) {
	contexts := map[string]func(outer context.Context, d *service.Decision) context.Context{
		"request":    func(_ context.Context, d *service.Decision) context.Context { return d.Request().Context() },
		"outer":      func(outer context.Context, _ *service.Decision) context.Context { return outer },
		"background": func(context.Context, *service.Decision) context.Context { return context.Background() },
	}
	for name, choose := range contexts {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := onSQLite(t, 2)
				r := s.start(bank...)
				r.put(funded{"a", 100})
				s.log.Delay(roundTrip)
				h := service.Handle(r.Service, func(d *service.Decision, _ struct{}) error {
					w, err := wallets.Get(choose(t.Context(), d), r.Service, "a")
					if err != nil {
						return err
					}
					return putIf(d, w.Balance >= 100, funded{"a", -100})
				})
				var all sync.WaitGroup
				for range 20 {
					all.Go(func() { send(h, http.MethodPost+" /", `{}`) })
				}
				all.Wait()
				require.Equal(t, []string{"a|0"}, r.rows(2, allWallets))
				require.Empty(t, r.logged())
			})
		})
	}
}

// A program that has read without locks on purpose still runs, and is told.
func TestGetThatCannotTakeItsLockIsReported(t *testing.T) {
	byOwner := service.NewTable[string, wallet]("wallets").PartitionBy(func(owner string) string { return owner })
	onFunded := service.Apply("funded", func(w *service.Writes, f funded) { byOwner.Put(w, f.Wallet, wallet{f.Amount}) }, byOwner)
	cases := map[string]struct {
		partitions, rows int
		otherService     bool
	}{"other partitions": {4, 8, false}, "too many rows": {1, 300, false}, "another service": {1, 1, true}}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			s := onSQLite(t, c.partitions)
			r := s.start(onFunded)
			read := r
			if c.otherService {
				read = s.emptied().named("other").start(onFunded)
			}
			err := r.do(func(d *service.Decision) error {
				for i := range c.rows {
					if _, err := byOwner.Get(t.Context(), read.Service, fmt.Sprint(i)); !errors.Is(err, service.ErrNotFound) {
						return err
					}
				}
				return d.Put(funded{"a", 1})
			})
			if c.otherService { // without the decision's context, that service can only warn
				require.NoError(t, err)
				require.Contains(t, read.logged(), "no lock protects that")
			} else {
				require.ErrorContains(t, err, "no lock protects that")
			}
		})
	}
}

type (
	room        struct{ Bookings int }
	reservation struct {
		ID   int64 `waltz:"key"`
		Room string
	}
	imported reservation
)

var (
	halls        = service.NewTable[string, room]("halls")
	reservations = service.NewTable[int64, reservation]("reservations")
	onReserved   = service.Apply("reserved", func(w *service.Writes, r reservation) {
		halls.Upsert(w, r.Room, func(r *room) { r.Bookings++ })
		reservations.Put(w, r.ID, r)
	}, halls, reservations)
)

func countReservations(ctx context.Context, v service.View, room string) (n int, err error) {
	err = v.QueryRow(ctx, `SELECT count(*) FROM reservations WHERE room = $1`, room).Scan(&n)
	return n, err
}

func TestLockTheParentThenQueryItsChildren(t *testing.T) {
	for _, queryFirst := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := onSQLite(t, 1)
			instances := []*running{s.start(onReserved), s.emptied().start(onReserved)}
			s.log.Delay(roundTrip)
			committed := race(t, instances, 24, func(d *service.Decision, i int) error {
				name := fmt.Sprint("room ", i/2%2)
				if !queryFirst {
					rowOf(d, halls, name)
				}
				n := 0
				err := instances[i%2].Read(d.Context(), func(ctx context.Context, v service.View) (err error) {
					n, err = countReservations(ctx, v, name)
					return err
				})
				if err != nil {
					return err
				}
				if queryFirst {
					rowOf(d, halls, name)
				}
				return putIf(d, n < 3, reservation{int64(i), name})
			})
			require.Equal(t, 6, committed)
		})
	}
}

func TestAnEntityOverAKeptTableIsNeverStale(t *testing.T) {
	taken := service.NewEntity("taken", countReservations).Together()
	r := onSQLite(t, 1).start(onReserved,
		service.On("reserved", func(context.Context, service.Tx, reservation) error { return nil }, service.Changes(taken, func(r reservation) string { return r.Room })),
		service.Apply("imported", func(w *service.Writes, i imported) { reservations.Put(w, i.ID, reservation(i)) }, reservations))
	count := func() int {
		n, err := taken.Get(t.Context(), r.Service, "blue")
		require.NoError(t, err)
		return n
	}
	require.Zero(t, count()) // the memory would keep that the room is free
	r.put(imported{1, "blue"})
	require.Equal(t, 1, count())
}
