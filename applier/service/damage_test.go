package service_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/txcontext"
)

func (s site) attentive() site {
	s.Tune = func(o *applier.Options) { o.Internal.LettersEvery = 20 * time.Millisecond }
	return s
}

// awaitCode repeats a decision until it ends with a code.
func (r *running) awaitCode(want service.Code, decide func(*service.Decision) error) {
	r.t.Helper()
	soon(r.t, "the decision is "+want.String(), func() bool { return r.CodeOf(r.do(decide)) == want })
}

func readingSeat(d *service.Decision) error {
	sales.Has(d, "A1")
	return errNo
}

func TestNoDecisionReadsATableThatAVerificationHasFoundWrong(t *testing.T) {
	t.Parallel()
	onEachSystem(t, 1, func(t *testing.T, s site) {
		s = s.attentive()
		s.after([]service.Event{onSale, onFunded}, sale{"A1", 1})
		s.changeByHand("DELETE FROM sales")
		running := s.start(onSale, onFunded)
		running.awaitCode(service.CodeDeclined, readingSeat) // the memory now has the wrong row

		require.False(t, s.recorded(onSale, onFunded).OK())

		running.awaitCode(service.CodeUnavailable, readingSeat)
		require.ErrorContains(t, s.start(onSale, onFunded).tryPut(sale{"A1", 2}), "differences in the table sales")
		running.put(funded{"a", 1})

		s.changeByHand("INSERT INTO sales (seat, customer) VALUES ('A1', 1)")
		require.True(t, s.recorded(onSale, onFunded).OK())

		running.awaitCode(service.CodeDeclined, readingSeat)
		require.ErrorContains(t, running.tryPut(sale{"A1", 2}), "exists already")
	})
}

func TestTheVerificationOfAnEditedBuildStopsNoDecision(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.after([]service.Event{signingUp(asTyped)}, signedUp{1, "A@x"})

	require.False(t, s.recorded(signingUp(folded)).OK())

	require.NotContains(t, s.sql("SELECT record FROM waltz_service_records")[0], `"wrong"`)
}

func TestTheRepeatOfAVoidTransactionIsRefused(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).attentive()
	r := s.start(bank...)
	fund := func(key string) error {
		_, err := r.Decide(t.Context(), key, func(d *service.Decision) error { return d.Put(funded{"a", 5}) })
		return err
	}
	require.NoError(t, fund("kept"))
	require.NoError(t, fund("void"))
	r.put()

	s.voidLast("funded")
	r.put()
	s.changeByHand("UPDATE wallets SET balance = 5")
	s.operate(func(l driver.Letters, ref driver.Ref) error {
		_, err := l.Repaired(t.Context(), ref, 1, "by hand", "the test")
		return err
	})
	r.awaitCode(service.CodeDeclined, sending(sent{"a", "a", 10}))

	require.ErrorIs(t, fund("void"), txcontext.ErrVoid)
	require.Equal(t, service.CodeKeyReused, r.CodeOf(fund("void")))
	require.NoError(t, fund("kept"))
	require.NoError(t, fund("new"))
}

func TestAServiceThatHasAppliedAVoidTransactionDecidesNothing(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).attentive()
	r := s.start(bank...)
	r.put(funded{"a", 5}, funded{"a", 7})

	s.voidLast("funded")
	r.put()

	require.ErrorContains(t, r.do(sending(sent{"a", "a", 12})), "0:1, which is void now")
	require.Equal(t, service.CodeUnavailable, r.CodeOf(r.tryPut(funded{"b", 1})))

	s.changeByHand("UPDATE wallets SET balance = 5")
	s.operate(func(l driver.Letters, ref driver.Ref) error {
		_, err := l.Repaired(t.Context(), ref, 1, "by hand", "the test")
		return err
	})
	r.awaitCode(service.CodeDeclined, sending(sent{"a", "a", 12}))
	require.NoError(t, r.do(sending(sent{"a", "a", 5})))
}
