package main

import (
	"context"
	"errors"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// A provider makes a payment once for each key.
type provider func(ctx context.Context, key string, card, dollars int64) error

// payer declares a service that calls the provider after each committed charge.
func payer(pay provider) []service.Event {
	return []service.Event{
		service.Follow("charged", func(*service.Writes, Charge) {}),
		service.Effect("pay", func(ctx context.Context, key string, c Charge) (any, error) {
			return nil, pay(ctx, key, c.Card, c.Dollars)
		}),
		service.Ignore("charge.imported"), // each other kind with locks
	}
}

// startPayer returns when the service is ready. It runs until the test ends.
func startPayer(t *testing.T, log *waltztest.Log, pay provider) {
	s, err := service.Open(t.Context(), service.Options{
		Name: "payer", Log: waltztest.Address, Schemes: []waltz.Scheme{log.Scheme()},
		Database: sqlite.At(filepath.Join(t.TempDir(), "payer.db")),
	}, payer(pay)...)
	require.NoError(t, err)

	ended := make(chan error, 1)
	go func() { ended <- s.Run(t.Context()) }()
	t.Cleanup(func() { assert.NoError(t, <-ended) })
	require.Eventually(t, func() bool { return s.Check(t.Context()) == nil }, time.Minute, 10*time.Millisecond)
}

func TestTheProviderIsCalledAfterTheCommitUntilItAnswers(t *testing.T) {
	type call struct {
		key    string
		charge Charge
	}
	calls := make(chan call, 10)
	var reachable atomic.Bool
	log := waltztest.New(t, 1)
	s := startCredit(t, log, newDatabase(t, createDebts))
	startPayer(t, log, func(_ context.Context, key string, card, dollars int64) error {
		calls <- call{key, Charge{card, dollars}}
		if !reachable.Swap(true) {
			return errors.New("the provider is unreachable")
		}
		return nil
	})

	s.Given(imported, Charge{Card: 7, Dollars: 50})
	charge := s.Commits(Charge{Card: 7, Dollars: 40}.decide, charged)

	first, second := <-calls, <-calls
	require.Equal(t, charge, first.charge)
	require.Equal(t, first, second, "a repeated call has the same key")
	require.EqualError(t, s.Declines(Charge{Card: 7, Dollars: 11}.decide), "over the limit", "the view passes the payer's records")
}
