package main

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

const day = 24 * time.Hour

func TestOneSubscriptionForEachCustomer(t *testing.T) {
	box := service.NewSandbox(kinds...)
	box.Caller = "c17"
	require.NoError(t, box.Given(Subscribed{uuid.New(), "c17", "basic", box.Now}))
	subscribing := service.Putting(func(d *service.Decision) (Subscribed, error) {
		return subscribe(d, order{"pro", box.Now})
	})

	_, err := box.When(subscribing)
	require.Equal(t, service.CodeDeclined, box.CodeOf(err))

	_, err = box.When(func(d *service.Decision) error { return cancel(d, struct{}{}) })
	require.NoError(t, err)
	_, err = box.When(subscribing)
	require.NoError(t, err)
}

func TestAYearOfRenewals(t *testing.T) {
	charges := map[string]int64{}
	box := service.NewSandbox(events(func(_ context.Context, key, _ string, cents int64) error {
		charges[key] = cents
		return nil
	})...)
	box.Now = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	require.NoError(t, box.Given(Subscribed{uuid.New(), "c17", "pro", box.Now}))

	_, err := box.Advance(364 * 24 * time.Hour)
	require.NoError(t, err)
	require.Len(t, charges, 12)

	rows, err := revenue.In(box, "ORDER BY month DESC LIMIT 1")
	require.NoError(t, err)
	require.Equal(t, []Revenue{{"2026-12", "pro", 1, 2900}}, rows)
}

func TestAnUnpaidInvoiceEndsTheSubscription(t *testing.T) {
	box := service.NewSandbox(events(func(context.Context, string, string, int64) error {
		return service.Decline(errors.New("the card has expired"))
	})...)
	box.Caller = "c17"
	box.Now = time.Date(2026, 1, 20, 12, 0, 0, 0, time.UTC)
	id := uuid.New()
	require.NoError(t, box.Given(Subscribed{id, "c17", "pro", box.Now}))
	_, err := box.Advance(day)
	require.NoError(t, err)

	happened, err := box.Advance(35 * day)
	require.NoError(t, err)
	require.Equal(t, []any{MonthClosed{"2026-01"}, Reminded{Period{id, "2026-01"}}, Canceled{id}}, happened)

	_, err = box.When(service.Putting(func(d *service.Decision) (Subscribed, error) {
		return subscribe(d, order{"basic", box.Now})
	}))
	require.ErrorContains(t, err, "pay your last invoice first")
}

func TestATimerChangesTheLiveReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := waltztest.New(t, 1)
		s, err := service.Open(t.Context(), service.Options{
			Name: "billing", Log: waltztest.Address, Schemes: []waltz.Scheme{log.Scheme()},
			Database: sqlite.At(filepath.Join(t.TempDir(), "billing.db")),
		}, events(logCharge)...)
		require.NoError(t, err)
		ended := make(chan error)
		go func() { ended <- s.Run(t.Context()) }()
		t.Cleanup(func() { require.NoError(t, <-ended) })

		_, err = s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(Subscribed{d.NewID(), "c17", "pro", d.Now()}) })
		require.NoError(t, err)
		time.Sleep(10 * time.Second) // of virtual time, in which the timer fires

		rows, err := revenue.Get(t.Context(), s, "WHERE plan = $1", "pro")
		require.NoError(t, err)
		require.Equal(t, []Revenue{{"2000-01", "pro", 1, 2900}}, rows)
		require.NoError(t, revenue.Verify(t.Context(), s))
	})
}
