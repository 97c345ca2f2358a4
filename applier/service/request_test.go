package service_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waltz-log/waltz/applier/metrics"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/waltz"
)

type amount struct{ Amount int32 }

func fundPath(d *service.Decision, a amount) error {
	return d.Put(funded{strings.TrimPrefix(d.Request().URL.Path, "/wallets/"), a.Amount})
}

// asCaller is a middleware that authenticates.
func asCaller(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(w, r.WithContext(service.WithCaller(r.Context(), r.Header.Get("User"))))
	})
}

// A router other than ServeMux sets no pattern.
func TestAKeyBelongsToOneRequest(t *testing.T) {
	r := onSQLite(t, 1).start(bank...)
	h := asCaller(service.Handle(r.Service, fundPath))
	const reused = `422 {"error":"this Idempotency-Key was used for a request with another method, path or query"}`
	for _, c := range [][3]string{
		{"POST /wallets/a?x=1&y=2", "ada", `200 {"partition":0,"id":0}`},
		{"POST /wallets/a?y=2&x=1", "ada", `200 {"partition":0,"id":0,"already_done":true}`},
		{"POST /wallets/b?x=1&y=2", "ada", reused},
		{"DELETE /wallets/a?x=1&y=2", "ada", reused},
		{"POST /wallets/a?x=2", "ada", reused},
		{"POST /wallets/a?x=1&y=2", "bob", `200 {"partition":0,"id":1}`},
	} {
		require.Equal(t, c[2], send(h, c[0], `{"Amount":1}`, "Idempotency-Key", "17", "User", c[1]), c)
	}
}

// The first transaction is what earlier releases have appended for a request.
func TestStoredKeysStillCount(t *testing.T) {
	s := onSQLite(t, 1)
	s.log.Append(0, waltz.Transaction{
		Header: waltz.NewKind[funded]("funded").Header, Data: []byte(`{"Wallet":"a","Amount":1}`), Key: "test POST /wallets/{id}:17",
		Locks: []waltz.Lock{waltz.LockName("waltz.request").Text(`{"Amount":1}`).Append(), waltz.LockName("wallets").Text("a").Append()},
	})
	mux := http.NewServeMux()
	mux.Handle("POST /wallets/{id}", asCaller(service.Handle(s.start(bank...).Service, fundPath)))
	for _, user := range []string{"", "ada"} {
		require.Equal(t, `200 {"partition":0,"id":0,"already_done":true}`, send(mux, "POST /wallets/a", `{"Amount":1}`, "Idempotency-Key", "17", "User", user))
	}
	require.Len(t, s.logged("waltz.route:"), 1)
	require.Equal(t, `200 {"partition":0,"id":2}`, send(mux, "POST /wallets/a", `{"Amount":2}`, "Idempotency-Key", "17", "User", "bob"))
}

func TestARepeatGetsTheSameAnswer(t *testing.T) {
	s := onSQLite(t, 16)
	a, b := s.start(bank...), s.start(bank...)
	double := func(d *service.Decision, _ struct{}) (funded, error) {
		if d.Caller() == "nobody" {
			return funded{"as it is", 0}, service.Unchanged()
		}
		return funded{"a", rowOf(d, wallets, "a").Balance + 1}, nil
	}
	for _, c := range [][3]string{{"1", "ada", "1"}, {"2", "ada", "2"}, {"1", "ada", "1"}, {"1", "bob", "4"}, {"2", "ada", "2"}} {
		a, b = b, a
		require.Equal(t, `200 {"Wallet":"a","Amount":`+c[2]+`}`, send(asCaller(service.Respond(a.Service, double)), "POST /", "", "Idempotency-Key", c[0], "User", c[1]))
	}
	require.Equal(t, `200 {"Wallet":"as it is","Amount":0}`, send(asCaller(service.Respond(a.Service, double)), "POST /", "", "User", "nobody"))
	require.Equal(t, `200 {"partition":0,"id":-1,"unchanged":true}`,
		send(service.Handle(a.Service, func(*service.Decision, struct{}) error { return service.Unchanged() }), "POST /", "{}"))

	do := func(body any) (funded, error) {
		f, _, err := service.Do(t.Context(), a.Service, service.Request{Key: "k", Body: body}, func(d *service.Decision) (funded, error) {
			return funded{d.NewID().String(), rowOf(d, wallets, "a").Balance}, nil
		})
		return f, err
	}
	first, err := do(amount{1})
	require.NoError(t, err)
	a.put(funded{"a", 1})
	again, err := do(amount{1})
	require.NoError(t, err)
	require.Equal(t, first, again)
	_, err = do(amount{2})
	require.ErrorIs(t, err, service.ErrKeyReused)
}

func TestEachExecutionHasItsOwnRequest(t *testing.T) {
	r := onSQLite(t, 1).start(bank...)
	meanwhile := sync.OnceFunc(func() { r.put(funded{"x", 0}) })
	send(service.Handle(r.Service, func(d *service.Decision, request struct{ Prices []int32 }) error {
		wallets.Has(d, "x")
		meanwhile()
		request.Prices[0] -= request.Prices[0] / 10
		return d.Put(funded{"x", request.Prices[0]})
	}), "POST /", `{"Prices":[1000]}`)
	require.Equal(t, []string{"x|900"}, r.rows(2, allWallets))
}

func TestCodesAndMetrics(t *testing.T) {
	r := onSQLite(t, 1).start(bank...)
	for want, err := range map[codes.Code]error{
		codes.OK: nil, codes.InvalidArgument: service.Invalid(fmt.Errorf("why")), codes.NotFound: service.NotFound(fmt.Errorf("why")),
		codes.FailedPrecondition: service.Decline(fmt.Errorf("why")), codes.Internal: fmt.Errorf("secret"),
	} {
		got := r.GRPCError(r.do(func(d *service.Decision) error {
			_ = d.Put(funded{"a", 1})
			return err
		}))
		require.Equal(t, want, status.Code(got))
		require.NotContains(t, fmt.Sprint(got), "secret")
	}
	collector := metrics.ForServices(r.Service)
	require.NoError(t, testutil.CollectAndCompare(collector, strings.NewReader(`
# HELP waltz_service_decisions_total Requests for a decision, by how they have ended.
# TYPE waltz_service_decisions_total counter
waltz_service_decisions_total{code="declined",service="test"} 1
waltz_service_decisions_total{code="internal",service="test"} 1
waltz_service_decisions_total{code="invalid",service="test"} 1
waltz_service_decisions_total{code="key_reused",service="test"} 0
waltz_service_decisions_total{code="misdirected",service="test"} 0
waltz_service_decisions_total{code="not_found",service="test"} 1
waltz_service_decisions_total{code="ok",service="test"} 1
waltz_service_decisions_total{code="unavailable",service="test"} 0
waltz_service_decisions_total{code="unknown",service="test"} 0
`), "waltz_service_decisions_total"))
	problems, err := testutil.CollectAndLint(collector)
	require.NoError(t, err)
	require.Empty(t, problems)
}

// Without Serve, requests still end in time, and the instance is not ready while the log is silent.
func TestLimitsInAnotherServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		s.RequestMax = 2 * time.Second
		r := s.start(bank...)
		r.put(funded{"a", 1})
		require.NoError(t, r.Check(t.Context()))
		s.log.Delay(time.Hour)
		defer s.log.Delay(0)
		began := time.Now()
		require.Contains(t, send(service.Handle(r.Service, fundPath), "POST /wallets/a", `{"Amount":1}`), "not known")
		_, _, err := service.Do(context.Background(), r.Service, service.Request{}, func(*service.Decision) (funded, error) { return funded{"b", 1}, nil })
		require.Equal(t, codes.DeadlineExceeded, status.Code(r.GRPCError(err)))
		require.Equal(t, 4*time.Second, time.Since(began))
		require.NoError(t, r.Log().Close())
		require.Error(t, r.Check(t.Context()))
	})
}

func TestKeysWithoutRowsStillCountWithACaller(t *testing.T) {
	h := asCaller(service.Handle(onSQLite(t, 16).start(nothing[amount]("noted")).Service, func(d *service.Decision, a amount) error { return d.Put(a) }))
	for _, key := range []string{"1", "2", "3"} {
		require.NotContains(t, send(h, "POST /", `{}`, "Idempotency-Key", key), "already_done")
		require.Contains(t, send(h, "POST /", `{}`, "Idempotency-Key", key, "User", "ada"), "already_done")
	}
}

// The repeat comes after a deadline, and is declined before it has named a row.
func TestALateRepeatIsStillDone(t *testing.T) {
	for _, events := range [][]service.Event{bank, spreadBank(tenantOf)} {
		var now atomic.Int64
		s := onSQLite(t, 16)
		s.Now = func() time.Time { return time.Unix(now.Load(), 0) }
		h := service.Handle(s.start(events...).Service, func(d *service.Decision, f funded) error { return putIf(d, d.Now().Unix() < 100, f) })
		require.Contains(t, send(h, "POST /", `{"Wallet":"a"}`, "Idempotency-Key", "k"), "200")
		now.Store(100)
		require.Contains(t, send(h, "POST /", `{"Wallet":"a"}`, "Idempotency-Key", "k"), "already_done")
		require.Contains(t, send(h, "POST /", `{"Wallet":"a"}`, "Idempotency-Key", "new"), "409")
	}
}

func TestOddKeysAreInvalid(t *testing.T) {
	r := onSQLite(t, 1).start(bank...)
	for _, key := range []string{strings.Repeat("k", 256), "\xff"} {
		_, err := r.Decide(t.Context(), key, func(d *service.Decision) error { return d.Put(funded{"a", 1}) })
		require.ErrorIs(t, err, waltz.ErrInvalid)
		require.Equal(t, service.CodeInvalid, r.CodeOf(err))
	}
}

// The instance does not see the first request yet.
func TestAKeyWithoutACallerCountsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		r := s.start(bank...)
		r.put(funded{"a", 1})
		h := asCaller(service.Handle(r.Service, fundPath))
		synctest.Wait() // the memory has a feed of its own
		s.log.SuspendFeed()
		require.Equal(t, `200 {"partition":0,"id":1}`, send(h, "POST /wallets/a", `{}`, "Idempotency-Key", "k"))
		time.AfterFunc(time.Second, s.log.ResumeFeed)
		require.Equal(t, `200 {"partition":0,"id":1,"already_done":true}`, send(h, "POST /wallets/a", `{}`, "Idempotency-Key", "k", "User", "ada"))
	})
}
