package service_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/txcontext"
)

func acceptFunds(_ *service.Decision, f funded) (funded, error) { return f, nil }

const fundA = `{"Wallet":"a","Amount":1}`

func TestNothingWasDoneIsSaidOnlyIfKnown(t *testing.T) {
	t.Parallel()
	r := onSQLite(t, 1).start(bank...)

	for _, cause := range []error{context.DeadlineExceeded, &txcontext.IncompleteError{Open: 1}, errors.New("broken")} {
		route := service.Handle(r.Service, func(*service.Decision, struct{}) error { return cause })
		_, text := r.Explain(cause)

		require.NotContains(t, text+cause.Error(), "nothing was done", "the handler may have committed")
		require.NotContains(t, send(route, "POST /", "", "Idempotency-Key", "k"), "nothing was done", "an earlier attempt may have committed")
		require.Contains(t, send(route, "POST /", ""), "nothing was done")
	}
}

func TestOnlyARequestWithAKeyIsRepeatedAfterAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		key, answer string
		grpc        codes.Code
	}{
		{"", `^500 "" .*not known.*twice`, codes.DeadlineExceeded},
		{"k", `^503 "1" .*not known.*same Idempotency-Key`, codes.Unavailable},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := onSQLite(t, 1)
			r := s.start(bank...)
			r.put(funded{"a", 1})
			s.log.Delay(time.Hour)
			defer s.log.Delay(0)
			answer := func(h http.Handler) string {
				request, w := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(fundA)), httptest.NewRecorder()
				request.Header.Set("Idempotency-Key", c.key)
				h.ServeHTTP(w, request)
				return fmt.Sprintf("%d %q %s", w.Code, w.Header().Get("Retry-After"), w.Body)
			}
			own := http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
				_, err := r.Decide(request.Context(), c.key, func(d *service.Decision) error { return d.Put(funded{"b", 1}) })
				r.Answer(w, nil, err)
			})

			assert.Regexp(t, c.answer, answer(service.Respond(r.Service, acceptFunds)))
			assert.Regexp(t, c.answer, answer(r.Limit(own)))
			_, _, err := service.Do(t.Context(), r.Service, service.Request{Key: c.key}, func(*service.Decision) (funded, error) { return funded{"c", 1}, nil })
			assert.Equal(t, service.CodeUnknown, r.CodeOf(err))
			assert.Equal(t, c.grpc, status.Code(r.GRPCError(err)))
		})
	}
}

func TestARepeatWithAnotherKindWasDone(t *testing.T) {
	t.Parallel()
	r := onSQLite(t, 1).start(bank...)
	send(service.Respond(r.Service, acceptFunds), "POST /", fundA, "Idempotency-Key", "k")

	changed := service.Respond(r.Service, func(*service.Decision, funded) (sent, error) { return sent{}, nil })

	require.Regexp(t, "^422 .*was done before", send(changed, "POST /", fundA, "Idempotency-Key", "k"))
}

type fundedWithNote struct {
	funded
	Note *string
}

func TestAnOptionalFieldKeepsRepeatsOfDo(t *testing.T) {
	t.Parallel()
	r := onSQLite(t, 1).start(bank...)
	f := funded{"a", 1}
	do := func(key string, body any) error {
		_, _, err := service.Do(t.Context(), r.Service, service.Request{Key: key, Body: body}, func(*service.Decision) (funded, error) { return f, nil })
		return err
	}
	require.NoError(t, do("deploy", f))
	require.NoError(t, do("rollback", fundedWithNote{f, nil}))

	require.NoError(t, do("deploy", fundedWithNote{f, nil}))
	require.NoError(t, do("rollback", f))
	require.ErrorIs(t, do("rollback", fundedWithNote{f, new("")}), service.ErrKeyReused)
	require.Equal(t, []string{"a|2"}, r.rows(2, allWallets))
}

func TestAnOptionalFieldKeepsRepeatsOfRoutes(t *testing.T) {
	t.Parallel()
	const body = `{"Note":"x","Wallet":"a","Amount":1}`
	for _, partitions := range []int{1, 3} {
		r := onSQLite(t, partitions).start(bank...)
		with := service.Respond(r.Service, func(_ *service.Decision, f fundedWithNote) (funded, error) { return f.funded, nil })
		without := service.Respond(r.Service, acceptFunds)
		separate := service.Respond(r.Service, func(d *service.Decision, f funded) (string, error) {
			f, err := service.PutOnce(d, acceptFunds, f)
			return f.Wallet, err
		})
		send(with, "POST /", body, "Idempotency-Key", "k")

		require.Equal(t, "200 "+fundA, send(without, "POST /", body, "Idempotency-Key", "k"))
		require.Equal(t, `200 "a"`, send(separate, "POST /", body, "Idempotency-Key", "k"))
		require.Regexp(t, "^400 .*unknown field", send(without, "POST /", body, "Idempotency-Key", "new"))
		require.Regexp(t, "^400 .*unknown field", send(without, "POST /", body))
		require.Equal(t, []string{"a|1"}, r.rows(2, allWallets))
	}
}

func TestABodyIsOneValue(t *testing.T) {
	t.Parallel()
	route := service.Respond(onSQLite(t, 1).start(bank...).Service, acceptFunds)

	for _, key := range []string{"", "k"} {
		for _, body := range []string{fundA + fundA, fundA + "}", fundA + " x", "", " ", "{", `{"Wallet":1}`} {
			require.Regexp(t, "^400", send(route, "POST /", body, "Idempotency-Key", key), body)
		}
		require.Regexp(t, "^200", send(route, "POST /", " "+fundA+"\r\n", "Idempotency-Key", key))
	}
}

func TestAnAnswerThatIsNoJSONIsAnError(t *testing.T) {
	t.Parallel()
	r := onSQLite(t, 1).start(bank...)

	route := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { r.Answer(w, math.NaN(), nil) })

	require.Regexp(t, "^500", send(route, "GET /", ""))
}

func TestHTMLKeepsItsSize(t *testing.T) {
	t.Parallel()
	type page struct{ HTML string }
	r := onSQLite(t, 1).start(service.Apply("page", func(*service.Writes, page) {}))
	route := service.Handle(r.Service, func(d *service.Decision, p page) error { return d.Put(p) })

	answer := send(route, "POST /", fmt.Sprintf(`{"HTML":%q}`, strings.Repeat("<td>1</td>", 40000)))

	require.Regexp(t, "^200", answer)
}

func TestAnArgumentThatPostgreSQLRefusesIsInvalid(t *testing.T) {
	t.Parallel()
	r := newSite(t, "postgresql", 1).start(bank...)

	for _, argument := range []string{"a\x00b", "\xff"} {
		err := r.Read(t.Context(), func(ctx context.Context, v service.View) error {
			return v.QueryRow(ctx, `SELECT count(*) FROM wallets WHERE id = $1`, argument).Scan(new(int))
		})

		require.Equal(t, service.CodeInvalid, r.CodeOf(err), "%v", err)
	}
}
