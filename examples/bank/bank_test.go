package bank

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// start runs an instance until the test ends.
func start(t *testing.T, log *waltztest.Log) *service.Service {
	s, err := Open(t.Context(), service.Options{
		Name: "bank", Log: waltztest.Address, Schemes: []waltz.Scheme{log.Scheme()},
		Database: sqlite.At(filepath.Join(t.TempDir(), "bank.db")),
	})
	require.NoError(t, err)
	ended := make(chan error)
	go func() { ended <- s.Run(t.Context()) }()
	t.Cleanup(func() { require.NoError(t, <-ended) })
	return s
}

func openAccount(t *testing.T, s *service.Service, owner string, c Cash) {
	_, err := s.Decide(service.WithCaller(t.Context(), owner), "", func(d *service.Decision) error { return open(d, c) })
	require.NoError(t, err)
}

// Two instances get the same thirty payments, and the money is enough for ten.
func TestPay(t *testing.T) {
	log := waltztest.New(t, 4)
	instances := []*service.Service{start(t, log), start(t, log)}
	openAccount(t, instances[0], "u1", Cash{1, 100})
	openAccount(t, instances[0], "u2", Cash{2, 5})
	var callers errgroup.Group
	var paid atomic.Int32
	for n := range 60 {
		callers.Go(func() error {
			s := instances[n%2]
			err := Pay(t.Context(), s, fmt.Sprint("invoice ", n/2), 1, 2, 10)
			if s.CodeOf(err) == service.CodeDeclined {
				return nil
			}
			paid.Add(1)
			return err
		})
	}
	require.NoError(t, callers.Wait())
	require.EqualValues(t, 20, paid.Load())
	require.Len(t, log.All(0), 2+10)
	for _, s := range instances {
		payee, err := accounts.Get(t.Context(), s, 2)
		require.NoError(t, err)
		require.EqualValues(t, 105, payee.Balance)
		total, err := Total(t.Context(), s)
		require.NoError(t, err)
		require.EqualValues(t, 105, total)
		require.Equal(t, service.CodeNotFound, s.CodeOf(Pay(t.Context(), s, "", 2, 3, 10)))
	}
}

func TestAUsedKeyDoesNotConfirmAnotherPayment(t *testing.T) {
	s := start(t, waltztest.New(t, 1))
	openAccount(t, s, "u1", Cash{1, 100})
	openAccount(t, s, "u2", Cash{2, 100})
	require.NoError(t, Pay(t.Context(), s, "invoice", 1, 2, 10))
	require.ErrorIs(t, Pay(t.Context(), s, "invoice", 2, 1, 5000), service.ErrKeyReused)
}

func TestWithdraw(t *testing.T) {
	box := service.NewSandbox(opened, withdrawn)
	box.Caller, box.Now = "u1", time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)
	require.NoError(t, box.Given(Opened{Account: 1, Deposit: 100, Owner: "u1"}))

	receipt, err := box.When(service.Putting(func(d *service.Decision) (Withdrawn, error) {
		return withdraw(d, Cash{Account: 1, Amount: 30})
	}))
	require.NoError(t, err)
	require.Equal(t, Withdrawn{Account: 1, Amount: 30, Left: 70, At: box.Now}, receipt)
	account, _ := accounts.In(box, 1)
	require.EqualValues(t, 70, account.Balance)
}

func TestHTTP(t *testing.T) {
	s := start(t, waltztest.New(t, 1))
	routes := Routes(s, func(r *http.Request) string { return r.Header.Get("User") })
	for _, c := range []struct {
		user, key, path, body string
		status                int
		answer                string
		replayed              bool
	}{
		{"", "", "/accounts", `{"Account":1,"Amount":100}`, 401, "log in", false},
		{"u1", "a", "/accounts", `{"Account":1,"Amount":100}`, 200, `{"partition":0,"id":0}`, false},
		{"u1", "b", "/withdrawals", `{"Account":1,"Amount":30}`, 200, `"Left":70`, false},
		{"u1", "c", "/withdrawals", `{"Account":1,"Amount":30}`, 200, `"Left":40`, false},
		{"u1", "b", "/withdrawals", `{"Account":1,"Amount":30}`, 200, `"Left":70`, true},
		{"u1", "b", "/withdrawals", `{"Account":1,"Amount":31}`, 422, "another body", false},
		{"u2", "b", "/withdrawals", `{"Account":1,"Amount":30}`, 409, "not your account", false},
		{"u2", "b", "/withdrawals", `{"Account":2,"Amount":30}`, 404, "does not exist", false},
	} {
		r, w := httptest.NewRequest("POST", c.path, strings.NewReader(c.body)), httptest.NewRecorder()
		r.Header.Set("User", c.user)
		r.Header.Set("Idempotency-Key", c.key)
		routes.ServeHTTP(w, r)
		require.Contains(t, w.Body.String(), c.answer)
		require.Equal(t, c.status, w.Code)
		require.Equal(t, c.replayed, w.Header().Get("Idempotent-Replayed") == "true")
	}
	require.NoError(t, s.CatchUp(t.Context()))
	require.HTTPSuccess(t, Operations(s).ServeHTTP, "GET", "/readyz", nil)
	require.HTTPBodyContains(t, Operations(s).ServeHTTP, "GET", "/metrics", nil, `waltz_service_decisions_total{code="ok",service="bank"} 4`)
}

func TestGRPC(t *testing.T) {
	s := start(t, waltztest.New(t, 1))
	openAccount(t, s, "u1", Cash{1, 100})
	ctx := service.WithCaller(t.Context(), "u1")
	call := Withdrawals(s)
	first, err := call(ctx, "a", Cash{1, 60})
	require.NoError(t, err)
	again, err := call(ctx, "a", Cash{1, 60})
	require.NoError(t, err)
	require.Equal(t, first, again)
	_, err = call(ctx, "a", Cash{1, 10})
	require.Equal(t, codes.AlreadyExists, status.Code(err))
	_, err = call(ctx, "b", Cash{1, 60})
	require.Equal(t, codes.FailedPrecondition, status.Code(err))
}
