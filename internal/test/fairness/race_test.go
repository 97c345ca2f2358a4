package fairness

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/waltz"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

type (
	account struct{ Balance int64 }
	booked  struct{ Account, Amount int64 }
)

var (
	accounts = service.NewTable[int64, account]("accounts")
	onBooked = service.Apply("booked", func(w *service.Writes, b booked) {
		accounts.Upsert(w, b.Account, func(a *account) { a.Balance += b.Amount })
	}, accounts)
)

// start runs a service with a database of its own, until the test ends.
func start(t *testing.T, name, log string, scheme waltz.Scheme) *service.Service {
	s, err := service.Open(t.Context(), service.Options{
		Name: name, Log: log, Schemes: []waltz.Scheme{scheme}, Logger: slog.New(slog.DiscardHandler),
		Database: sqlite.At("sqlite://" + filepath.Join(t.TempDir(), "view.db")),
	}, onBooked)
	require.NoError(t, err)

	ctx, stop := context.WithCancel(context.Background())
	var running errgroup.Group
	running.Go(func() error { return s.Run(ctx) })
	t.Cleanup(func() {
		stop()
		require.NoError(t, running.Wait())
	})

	open(t, s, 0)
	return s
}

// open returns a new account.
func open(t *testing.T, s *service.Service, balance int) int64 {
	id := rand.Int64()
	_, err := s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(booked{id, int64(balance)}) })
	require.NoError(t, err)
	return id
}

var errEmpty = errors.New("the account is empty")

func debit(ctx context.Context, s *service.Service, id int64) error {
	_, err := s.Decide(ctx, "", func(d *service.Decision) error {
		a, err := accounts.Read(d, id)
		if err != nil {
			return err
		}
		if a.Balance == 0 {
			return service.Decline(errEmpty)
		}
		return d.Put(booked{id, -1})
	})
	return err
}

// race is a load in which two services debit the same accounts, until one is empty.
type race struct {
	callers  int // of each service
	accounts int
	balance  int
	think    time.Duration // the mean time between a caller's answer and its next request
}

// run returns how many debits each service has won.
func (r race) run(t *testing.T, near, far *service.Service) (nearWon, farWon int) {
	var ids []int64
	for range r.accounts {
		ids = append(ids, open(t, near, r.balance))
	}

	var won [2]atomic.Int64
	var callers errgroup.Group
	for n := range 2 * r.callers {
		s := []*service.Service{near, far}[n%2]
		callers.Go(func() error {
			for {
				<-time.After(rand.N(2*r.think + 1))
				if err := debit(t.Context(), s, ids[rand.N(len(ids))]); err != nil {
					return err
				}
				won[n%2].Add(1)
			}
		})
	}
	require.ErrorIs(t, callers.Wait(), errEmpty)
	return int(won[0].Load()), int(won[1].Load())
}
