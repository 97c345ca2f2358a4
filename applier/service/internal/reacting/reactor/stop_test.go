package reactor

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestStopMaxCancelsCallsAndHandsThemOver(t *testing.T) {
	t.Parallel()
	for name, call := range map[string]func(context.Context, *Attempt) error{
		"a call that returns": func(ctx context.Context, _ *Attempt) error { <-ctx.Done(); return ctx.Err() },
		"a call that hangs":   func(ctx context.Context, _ *Attempt) error { <-t.Context().Done(); return ctx.Err() },
	} {
		log := waltztest.New(t, 1).Client()
		in := newInstance(t, log, call, func(o *Options) {
			o.StopMax = time.Millisecond
			o.Lease = shortLease
		})
		in.beginEarly()
		cause(t, log)
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- in.Run(ctx, t.Context(), time.Hour) }()
		soon(t, "the call runs", func() bool { return in.calls.Load() == 1 })

		stop()
		soon(t, "the stop ends", func() bool { return len(ended) > 0 })

		require.NoError(t, <-ended)
		require.Empty(t, owner(t, log), name)
		newInstance(t, log, nil, nil).start()
		awaitRecords(t, log, reaction.Done, 1)
		require.Empty(t, records(t, log, reaction.SetAside), "a canceled call is no failed attempt")
	}
}
