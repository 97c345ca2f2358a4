package mysql

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/test/killtest"
	"github.com/waltz-log/waltz/waltz"
)

// running is a view whose Run has been called.
type running struct {
	*View
	t      *testing.T
	cancel context.CancelFunc
	ended  chan error
}

func run(t *testing.T, log applier.Log, url string, o applier.Options, handlers ...Handler) *running {
	t.Helper()
	if o.Name == "" {
		o.Name = "hits"
	}
	o.SeededTables = append(o.SeededTables, "sums")
	if o.Internal.RetryMin == 0 {
		o.Internal.RetryMin, o.Internal.RetryMax = time.Millisecond, 50*time.Millisecond
	}
	if handlers == nil {
		handlers = []Handler{applier.On(killtest.HitKind, kills.ApplyHit)}
	}
	view, err := OpenLog(t.Context(), log, url, o, handlers...)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	r := &running{view, t, cancel, make(chan error, 1)}
	go func() { r.ended <- view.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		require.NoError(t, view.Close())
	})
	return r
}

func (r *running) wait(p waltz.Partition, id int) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	require.NoError(r.t, r.WaitFor(ctx, p, waltz.ID(id)), "%+v", r.Status())
}

// stopped waits until Run returns by itself.
func (r *running) stopped() error {
	r.t.Helper()
	select {
	case err := <-r.ended:
		require.Error(r.t, err)
		return err
	case <-time.After(patience):
		require.FailNow(r.t, "the view did not stop", "%+v", r.Status())
		return nil
	}
}
