package service_test

import (
	"cmp"
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/waltz"
)

type (
	// sentReceipt has more than its transaction.
	sentReceipt struct {
		Amount int32
		Left   int32
	}
	walletClosed struct{ Wallet string }
)

var onWalletClosed = service.Apply("wallet closed", func(w *service.Writes, c walletClosed) { wallets.Delete(w, c.Wallet) }, wallets)

func decideSent(d *service.Decision, s sent) (sent, error) {
	switch {
	case s.Amount == 0:
		return s, service.Unchanged()
	case rowOf(d, wallets, s.From).Balance < s.Amount:
		return s, errNo
	}
	return s, nil
}

func sendWithReceipt(d *service.Decision, request sent) (sentReceipt, error) {
	s, err := service.PutOnce(d, decideSent, request)
	if err != nil {
		return sentReceipt{}, err
	}
	from, err := wallets.Read(d, s.From)
	return sentReceipt{s.Amount, from.Balance}, err
}

// answerer is a service or a sandbox.
type answerer struct {
	do     func(service.Request, func(*service.Decision) (sentReceipt, error)) (sentReceipt, error)
	given  func(values ...any)
	codeOf func(error) service.Code
}

func onEachAnswerer(t *testing.T, test func(*testing.T, answerer)) {
	events := []service.Event{onFunded, onSent, onWalletClosed}
	t.Run("sandbox", func(t *testing.T) {
		box := service.NewSandbox(events...)
		test(t, answerer{
			do: func(r service.Request, decide func(*service.Decision) (sentReceipt, error)) (sentReceipt, error) {
				return service.DoIn(box, r, decide)
			},
			given:  func(values ...any) { require.NoError(t, box.Given(values...)) },
			codeOf: box.CodeOf,
		})
	})
	for name, memory := range map[string]int{"memory": 0, "tables": -1} {
		t.Run(name, func(t *testing.T) {
			s := onSQLite(t, 3).with(func(o *service.Options) { o.MemoryMax = memory }).start(events...)
			test(t, answerer{
				do: func(r service.Request, decide func(*service.Decision) (sentReceipt, error)) (sentReceipt, error) {
					receipt, _, err := service.Do(t.Context(), s.Service, r, decide)
					return receipt, err
				},
				given:  s.put,
				codeOf: s.CodeOf,
			})
		})
	}
}

func TestAnswerHasMoreThanItsTransaction(t *testing.T) {
	t.Parallel()
	onEachAnswerer(t, func(t *testing.T, a answerer) {
		a.given(funded{"a", 100}, funded{"b", 0})
		request := func(key string, s sent) (sentReceipt, error) {
			r := service.Request{Method: "send", Key: key, Body: s}
			return a.do(r, func(d *service.Decision) (sentReceipt, error) { return sendWithReceipt(d, s) })
		}
		answers := func(want sentReceipt, key string, s sent) {
			t.Helper()
			receipt, err := request(key, s)
			require.NoError(t, err)
			require.Equal(t, want, receipt)
		}
		answers(sentReceipt{70, 30}, "1", sent{"a", "b", 70})
		answers(sentReceipt{70, 30}, "1", sent{"a", "b", 70}) // deciding again would decline
		answers(sentReceipt{5, 25}, "", sent{"a", "b", 5})
		answers(sentReceipt{70, 25}, "1", sent{"a", "b", 70})
		answers(sentReceipt{0, 25}, "2", sent{"a", "b", 0})

		_, err := request("3", sent{"a", "b", 26})
		require.Equal(t, service.CodeDeclined, a.codeOf(err))
		_, err = request("1", sent{"a", "b", 1})
		require.ErrorContains(t, err, "another body")

		a.given(walletClosed{"a"})
		_, err = request("1", sent{"a", "b", 70})
		require.Equal(t, service.CodeKeyReused, a.codeOf(err), "a 404 would deny the first request")
		require.EqualError(t, err, `this request was done before, and its answer can't be given again: wallets "a" does not exist`)
	})
}

func TestRepeatedAnswerHasTheSameIDs(t *testing.T) {
	t.Parallel()
	box := service.NewSandbox(onFunded)
	open := func(d *service.Decision, amount int32) (funded, error) {
		return funded{d.NewID().String(), amount}, nil
	}
	request := func() [2]string {
		ids, err := service.DoIn(box, service.Request{Key: "1"}, func(d *service.Decision) ([2]string, error) {
			f, err := service.PutOnce(d, open, 1)
			return [2]string{f.Wallet, d.NewID().String()}, err
		})
		require.NoError(t, err)
		return ids
	}
	first := request()
	require.NotEqual(t, first[0], first[1])
	require.Equal(t, first, request())
}

func TestAnswerRefusesMistakes(t *testing.T) {
	t.Parallel()
	onEachAnswerer(t, func(t *testing.T, a answerer) {
		a.given(funded{"a", 100}, funded{"b", 0})
		one := sent{"a", "b", 1}
		for want, decide := range map[string]func(*service.Decision) (sentReceipt, error){
			"put the transaction with PutOnce": func(d *service.Decision) (sentReceipt, error) { return sentReceipt{}, d.Put(one) },
			"has called PutOnce already": func(d *service.Decision) (sentReceipt, error) {
				_, _ = sendWithReceipt(d, one)
				return sendWithReceipt(d, one)
			},
			"both Put and PutOnce": func(d *service.Decision) (sentReceipt, error) {
				_, _ = sendWithReceipt(d, sent{"a", "b", 0})
				return sentReceipt{}, d.Put(one)
			},
			"does not exist": func(d *service.Decision) (sentReceipt, error) {
				_, _ = sendWithReceipt(d, one)
				_, err := wallets.Read(d, "c")
				return sentReceipt{}, err
			},
		} {
			_, err := a.do(service.Request{}, decide)
			require.ErrorContains(t, err, want)
		}
		receipt, err := a.do(service.Request{}, func(d *service.Decision) (sentReceipt, error) {
			return sentReceipt{Left: rowOf(d, wallets, "a").Balance}, service.Unchanged()
		})
		require.NoError(t, err)
		require.EqualValues(t, 100, receipt.Left, "nothing was committed")
	})

	box := service.NewSandbox(bank...)
	_, err := service.DoIn(box, service.Request{}, func(d *service.Decision) (sent, error) { return service.PutOnce(d, decideSent, sent{}) })
	require.ErrorContains(t, err, "give the answer a type of its own")
}

func TestRespondWithASeparateAnswer(t *testing.T) {
	t.Parallel()
	at := onSQLite(t, 1)
	s := at.start(bank...)
	s.put(funded{"a", 100}, funded{"b", 0})
	handler := service.Respond(s.Service, sendWithReceipt)
	for _, replayed := range []string{"", "true"} {
		r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(`{"From":"a","To":"b","Amount":70}`))
		r.Header.Set("Idempotency-Key", "k")
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		require.JSONEq(t, `{"Amount":70,"Left":30}`, w.Body.String())
		require.Equal(t, replayed, w.Header().Get("Idempotent-Replayed"))
	}
	all := at.log.All(0)
	require.JSONEq(t, `{"From":"a","To":"b","Amount":70}`, string(all[len(all)-1].Data))
	require.Equal(t, []string{"a|30", "b|70"}, s.rows(2, allWallets))
}

// A repeat that runs out of time must not say that nothing was done.
func TestRepeatWithoutTimeIsUnknown(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).start(bank...)
	s.put(funded{"a", 100}, funded{"b", 0})
	request := service.Request{Method: "send", Key: "k"}
	_, _, err := service.Do(t.Context(), s.Service, request, func(d *service.Decision) (sentReceipt, error) {
		return sendWithReceipt(d, sent{"a", "b", 1})
	})
	require.NoError(t, err)
	_, _, err = service.Do(t.Context(), s.Service, request, func(d *service.Decision) (sentReceipt, error) {
		repeat := true // until the instance has seen the key, it decides as for a first request
		_, err := service.PutOnce(d, func(d *service.Decision, s sent) (sent, error) {
			repeat = false
			return decideSent(d, s)
		}, sent{"a", "b", 1})
		if repeat {
			err = context.DeadlineExceeded
		}
		return sentReceipt{}, err
	})
	require.Equal(t, service.CodeUnknown, s.CodeOf(err))
}

// Money moves between two wallets on two instances, so each answer must have the same sum.
func TestAnswersAreOfOneMoment(t *testing.T) {
	t.Parallel()
	at := onSQLite(t, 1)
	instances := []*running{at.start(bank...), at.start(bank...)}
	instances[0].put(funded{"a", 500}, funded{"b", 500})
	sum := func(d *service.Decision) int32 {
		return rowOf(d, wallets, "a").Balance + rowOf(d, wallets, "b").Balance
	}
	var all sync.WaitGroup
	for i := range 6 {
		all.Go(func() {
			for range 20 {
				total, res, err := service.Do(t.Context(), instances[i%2].Service, service.Request{}, func(d *service.Decision) (int32, error) {
					if i < 2 {
						return sum(d), service.Unchanged()
					}
					_, err := service.PutOnce(d, decideSent, sent{"a", "b", 1})
					return sum(d), err
				})
				if err != nil || total != 1000 || (res.ID == waltz.None) != (i < 2) {
					t.Errorf("caller %d got the sum %d, the ID %d and the error %v", i, total, res.ID, err)
				}
			}
		})
	}
	all.Wait()
}

// The query is protected by the lock of a row, but no append lets the log check that.
func TestAnswerWithAQueryIsOfOneMoment(t *testing.T) {
	t.Parallel()
	at := onSQLite(t, 1)
	s := at.start(bank...)
	s.put(funded{"a", 1})
	executions := 0
	both, _, err := service.Do(t.Context(), s.Service, service.Request{}, func(d *service.Decision) (both [2]int32, _ error) {
		both[0] = rowOf(d, wallets, "a").Balance
		if executions++; executions <= 2 { // the first one is repeated anyway, because the log has grown
			at.raw(0, "funded", `{"Wallet":"a","Amount":1}`, waltz.LockName("wallets").Text("a"))
		}
		err := s.Read(d.Context(), func(ctx context.Context, v service.View) error {
			return v.QueryRow(ctx, `SELECT balance FROM wallets`).Scan(&both[1])
		})
		return both, cmp.Or(err, service.Unchanged())
	})
	require.NoError(t, err)
	require.Equal(t, [2]int32{3, 3}, both)
}

func TestSandboxHasARequest(t *testing.T) {
	t.Parallel()
	box := service.NewSandbox(bank...)
	box.Request = httptest.NewRequest(http.MethodPost, "/?wallet=a", nil)
	transaction, err := box.When(func(d *service.Decision) error { return d.Put(funded{d.Request().FormValue("wallet"), 1}) })
	require.NoError(t, err)
	require.Equal(t, funded{"a", 1}, transaction)
}
