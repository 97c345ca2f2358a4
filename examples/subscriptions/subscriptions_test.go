package subscriptions

import (
	"context"
	"log/slog"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

const day = 24 * time.Hour

func subscribing(address, plan string) func(*service.Decision) error {
	return func(d *service.Decision) error { return Subscribe(d, address, plan) }
}

func moving(from, to string) func(*service.Decision) error {
	return func(d *service.Decision) error { return Move(d, from, to) }
}

func canceling(address string) func(*service.Decision) error {
	return func(d *service.Decision) error { return Cancel(d, address) }
}

func TestAnAddressIsUniqueAndCanChange(t *testing.T) {
	box := service.NewSandbox(Events...)
	for i, step := range []struct {
		decide func(*service.Decision) error
		want   service.Code
	}{
		{subscribing("ada@example.com", "pro"), service.CodeOK},
		{subscribing("bob@example.com", "basic"), service.CodeOK},
		{subscribing("ADA@example.com", "basic"), service.CodeDeclined},
		{subscribing("eve@example.com", "gold"), service.CodeInvalid},
		{moving("bob@example.com", "Ada@example.com"), service.CodeDeclined},
		{moving("ada@example.com", "ada@example.org"), service.CodeOK},
		{moving("bob@example.com", "ada@example.com"), service.CodeOK},
		{canceling("bob@example.com"), service.CodeNotFound},
	} {
		_, err := box.When(step.decide)
		require.Equal(t, step.want, box.CodeOf(err), "step %d: %v", i, err)
	}
}

func TestRenewalsStatementsAndRevenue(t *testing.T) {
	box := service.NewSandbox(Events...)
	box.Now = time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	do := func(decide func(*service.Decision) error, then time.Duration) (stated []string) {
		_, err := box.When(decide)
		require.NoError(t, err)
		all, err := box.Advance(then)
		require.NoError(t, err)
		for _, transaction := range all {
			if s, is := transaction.(Statement); is {
				stated = append(stated, s.Month+" "+s.Address)
			}
		}
		return stated
	}
	do(subscribing("ada@example.com", "pro"), time.Hour)
	require.ElementsMatch(t, []string{"2026-01 ada@example.com", "2026-01 bob@example.com"}, do(subscribing("bob@example.com", "pro"), day))
	do(canceling("bob@example.com"), day)
	require.Equal(t, []string{"2026-02 ada@example.org"}, do(moving("ada@example.com", "ada@example.org"), 30*day))

	rows, err := revenue.In(box, "ORDER BY month")
	require.NoError(t, err)
	require.Equal(t, []Revenue{{"2026-01", "pro", 2, 5800}, {"2026-02", "pro", 1, 2900}}, rows)
}

func TestAMonthIsNotClosedBeforeItsRenewals(t *testing.T) {
	box := service.NewSandbox(Events...)
	box.Now = time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	_, err := box.When(subscribing("ada@example.com", "pro"))
	require.NoError(t, err)

	box.Now = box.Now.Add(day) // no instance has run meanwhile
	closing := func(d *service.Decision) error { return closeMonth(d, time.Date(2026, 2, 1, 3, 0, 0, 0, time.UTC)) }
	_, err = box.When(closing)
	require.ErrorContains(t, err, "lacks invoices")

	_, err = box.Advance(time.Second)
	require.NoError(t, err)
	_, err = box.When(closing)
	require.NoError(t, err)
}

func TestTheReportIsLive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := waltztest.New(t, 1)
		s, err := service.Open(t.Context(), service.Options{
			Name: "subscriptions", Edition: 2, Log: waltztest.Address, Schemes: []waltz.Scheme{log.Scheme()},
			Database: sqlite.At(filepath.Join(t.TempDir(), "subscriptions.db")), Logger: slog.New(slog.DiscardHandler),
		}, Events...)
		require.NoError(t, err)
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- s.Run(ctx) }()
		defer func() {
			stop()
			require.NoError(t, <-ended)
		}()

		_, err = s.Decide(ctx, "", subscribing("ada@example.com", "pro"))
		require.NoError(t, err)
		time.Sleep(10 * time.Second) // of virtual time, in which the timer fires

		rows, err := revenue.Get(ctx, s, "WHERE plan = $1 ORDER BY month DESC LIMIT 12", "pro")
		require.NoError(t, err)
		require.Equal(t, []Revenue{{"2000-01", "pro", 1, 2900}}, rows)
		require.NoError(t, revenue.Verify(ctx, s))
	})
}
