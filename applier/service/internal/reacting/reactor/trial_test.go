package reactor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// Two reactions have the same causes. One task ends the process. All others are slower, so they are
// still running at each crash, if they run beside it.
func TestOnlyTheTaskThatEndsTheProcessIsDeadLettered(t *testing.T) {
	t.Parallel()
	for attempts, wantCrashes := range map[int]int{1: 4, 5: 5} {
		t.Run(fmt.Sprint("attempts=", attempts), func(t *testing.T) {
			t.Parallel()
			log := waltztest.New(t, 1).Client()
			var poison atomic.Int64
			var output strings.Builder
			crashes := 0
			for over := false; !over; {
				var in *instance
				in = newInstance(t, log, func(ctx context.Context, a *Attempt) error {
					if a.Reaction == "mail" && int64(a.ID) == poison.Load() {
						if attempts > 1 && a.Number == 1 {
							return errors.New("only its retry crashes")
						}
						in.frozen.Store(true)
						<-ctx.Done()
					}
					_ = retry.Sleep(ctx, 30*time.Millisecond)
					return ctx.Err()
				}, func(o *Options) {
					o.Lease = shortLease
					o.Logger = slog.New(slog.NewTextHandler(&output, nil))
					o.Reactions[0].Attempts = attempts
					o.Reactions[0].BackoffMin = time.Millisecond
					o.Reactions = append(o.Reactions, o.Reactions[0])
					o.Reactions[1].Name = "print"
				})
				if crashes == 0 {
					in.beginEarly()
					cause(t, log)
					poison.Store(int64(cause(t, log)))
					cause(t, log)
				}
				in.start()
				soon(t, "a crash or the end", func() bool {
					over = len(records(t, log, reaction.Done))+len(records(t, log, reaction.SetAside)) >= 6
					return over || in.frozen.Load()
				})
				in.kill()
				if !over {
					crashes++
				}
				require.LessOrEqual(t, crashes, 2*wantCrashes)
			}
			dead := awaitRecords(t, log, reaction.SetAside, 1)[0]
			require.Equal(t, "mail", dead.Reaction)
			require.Equal(t, waltz.ID(poison.Load()), dead.Cause.ID)
			require.GreaterOrEqual(t, crashes, wantCrashes)
			require.Contains(t, output.String(), fmt.Sprint(`was running" reaction=mail partition=0 transaction_id=`, poison.Load()))
		})
	}
}

func TestNoAttemptStartsBesideASuspect(t *testing.T) {
	var g gate
	suspect, other := &lane{}, &lane{}
	require.True(t, g.take(suspect, true))
	require.False(t, g.enter(other))
	require.True(t, g.take(suspect, true), "a refused attempt is not counted")
	require.True(t, g.enter(suspect))
	g.leave(suspect)
	require.True(t, g.enter(other))
}
