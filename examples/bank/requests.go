package bank

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/waltz-log/waltz/applier/metrics"
	"github.com/waltz-log/waltz/applier/service"
)

// Cash is a request to pay money in, or to take it out.
type Cash struct{ Account, Amount int64 }

func open(d *service.Decision, c Cash) error {
	if c.Amount < 0 || c.Amount > 1_000_000 {
		return service.Invalid(errors.New("deposit 0 to 1000000"))
	}
	return d.Put(Opened{c.Account, c.Amount, d.Caller()})
}

// Withdrawn is a transaction, and also the caller's receipt.
type Withdrawn struct {
	Account, Amount, Left int64
	At                    time.Time
}

var withdrawn = service.Apply("withdrawn", func(w *service.Writes, c Withdrawn) {
	accounts.Update(w, c.Account, func(a *Account) { a.Balance -= c.Amount })
}, accounts)

func withdraw(d *service.Decision, c Cash) (Withdrawn, error) {
	a, err := accounts.Read(d, c.Account)
	switch {
	case err != nil:
		return Withdrawn{}, err
	case a.Owner != d.Caller():
		return Withdrawn{}, service.Decline(errors.New("this is not your account"))
	case c.Amount < 1 || c.Amount > a.Balance:
		return Withdrawn{}, service.Decline(errors.New("this amount can't be paid"))
	}
	return Withdrawn{c.Account, c.Amount, a.Balance - c.Amount, d.Now()}, nil
}

// Routes returns the routes for customers. userOf authenticates a request, and returns "" if it can't.
func Routes(s *service.Service, userOf func(*http.Request) string) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /accounts", service.Handle(s, open))
	mux.Handle("POST /withdrawals", service.Respond(s, withdraw))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user := userOf(r)
		if user == "" {
			http.Error(w, "log in first", http.StatusUnauthorized)
			return
		}
		mux.ServeHTTP(w, r.WithContext(service.WithCaller(r.Context(), user)))
	})
}

// Operations returns the routes for the load balancer and for Prometheus.
func Operations(s *service.Service) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics.ForServices(s))
	mux := http.NewServeMux()
	mux.HandleFunc("GET /readyz", s.Ready)
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	return mux
}

// Withdrawals returns what the method of a gRPC server calls. Its error has a status of gRPC.
func Withdrawals(s *service.Service) func(ctx context.Context, key string, c Cash) (Withdrawn, error) {
	command := service.Command(s, "withdraw", withdraw)
	return func(ctx context.Context, key string, c Cash) (Withdrawn, error) {
		receipt, _, err := command(ctx, key, c)
		return receipt, s.GRPCError(err)
	}
}
