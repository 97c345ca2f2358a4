package reactor

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func subscriber(t *testing.T, log *waltz.Client, deliver func(context.Context, *Attempt) error) *instance {
	return newInstance(t, log, nil, func(o *Options) {
		o.Lease = shortLease
		r := &o.Reactions[0]
		r.Header = reaction.NoHeader
		r.Source = reaction.SubscriptionSource
		r.Subscription = &reaction.Subscription{Headers: []waltz.Header{causeHeader}, FromBeginning: true}
		r.Run = func(ctx context.Context, a *Attempt) error {
			return a.Limit(ctx, func(ctx context.Context) error { return deliver(ctx, a) })
		}
	})
}

func checkpoint(t *testing.T, log *waltz.Client) waltz.ID {
	all := records(t, log, reaction.Claimed)
	return all[len(all)-1].Claim.Settled
}

func TestEventThatEndsTheProcessBlocksItsSubscription(t *testing.T) {
	t.Parallel()
	log := waltztest.New(t, 1)
	causesOf(log, "well", 12)
	causesOf(log, "fatal", 1)
	causesOf(log, "well", 1)

	for crashes := 0; ; crashes++ {
		require.LessOrEqual(t, crashes, takeoversMin+strikesMin)
		var crashed atomic.Bool
		in := subscriber(t, log.Client(), func(ctx context.Context, a *Attempt) error {
			if a.ID+waltz.ID(len(a.Following)) >= 12 {
				crashed.Store(true)
				<-ctx.Done()
			}
			return ctx.Err()
		}).start()
		soon(t, "a crash or the verdict", func() bool { return crashed.Load() || in.Stats()[0].Failures > 0 })
		if !crashed.Load() {
			break
		}
		in.frozen.Store(true)
		in.kill()
	}
	require.EqualValues(t, 11, checkpoint(t, log.Client()))
	require.Empty(t, records(t, log.Client(), reaction.SetAside))
}

func TestNothingOvertakesAHungBatch(t *testing.T) {
	t.Parallel()
	log := waltztest.New(t, 1)
	causesOf(log, "first", 2)
	answered, answer := context.WithCancel(t.Context())
	defer answer()
	var calls atomic.Int64
	in := subscriber(t, log.Client(), func(context.Context, *Attempt) error {
		calls.Add(1)
		<-answered.Done()
		return nil
	})
	in.all[0].Timeout = time.Millisecond
	in.start()

	soon(t, "the call hangs", func() bool { return in.Stats()[0].Hung == 1 })
	last := cause(t, in.Log)
	claims := len(records(t, in.Log, reaction.Claimed))
	soon(t, "the owner keeps its lease", func() bool { return len(records(t, in.Log, reaction.Claimed)) > claims+2 })
	require.EqualValues(t, 1, calls.Load())

	answer()
	soon(t, "all is delivered", func() bool { return checkpoint(t, in.Log) >= last })
	require.EqualValues(t, 2, calls.Load())
}

func TestIdleSubscriptionWaitsForNews(t *testing.T) {
	t.Parallel()
	in := subscriber(t, waltztest.New(t, 1).Client(), func(context.Context, *Attempt) error { return nil }).start()
	id := cause(t, in.Log)
	soon(t, "it is delivered", func() bool { return in.all[0].lanes[0].unclaimed.Load() > int64(id) })
	in.kill()

	l := in.all[0].lanes[0]
	l.interrupted = false
	wait, step := l.plan()
	require.Nil(t, step)
	require.Equal(t, forever, wait)
}

func TestBatchEndsBeforeAnotherOwnerContinues(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*instance){
		"fenced": func(in *instance) { in.fenced.Store(true) },
		"taken over": func(in *instance) {
			in.frozen.Store(true)
			subscriber(t, in.Log, func(context.Context, *Attempt) error { return nil }).start()
		},
	} {
		calls := make(chan context.Context, 1)
		in := subscriber(t, waltztest.New(t, 1).Client(), func(ctx context.Context, _ *Attempt) error {
			calls <- ctx
			<-ctx.Done()
			return ctx.Err()
		}).start()
		cause(t, in.Log)
		call := <-calls
		lose(in)
		soon(t, name, func() bool { return call.Err() != nil })
	}
}

// slowHost loses each claim to a busy owner, unless that yields.
type slowHost struct {
	*instance
	owner *lane
}

func (h slowHost) Commit(ctx context.Context, p waltz.Partition, key string, r *reaction.Record) (waltz.ID, bool, error) {
	soon(h.t, "the owner has claimed, or yields", func() bool {
		return int64(len(records(h.t, h.Log, reaction.Claimed))) > r.Claim.Number || h.owner.yieldsUntil.Load() > 0
	})
	return h.instance.Commit(ctx, p, key, r)
}

func TestBusyOwnerLetsAnotherInstanceAddAKind(t *testing.T) {
	t.Parallel()
	log := waltztest.New(t, 1)
	log.Delay(10 * time.Millisecond)
	batches := 0
	busy := subscriber(t, log.Client(), func(context.Context, *Attempt) error {
		if batches++; batches < 200 { // then the test fails, instead of running forever
			causesOf(log, "next", 1)
		}
		return nil
	})
	busy.Lease = time.Hour
	busy.start()
	causesOf(log, "first", 1)

	next := subscriber(t, log.Client(), nil)
	next.Host = slowHost{next, busy.all[0].lanes[0]}
	next.all[0].Subscription.Headers = []waltz.Header{causeHeader, causeHeader + 1}
	next.SetPaused(true)
	next.start()
	require.NotEmpty(t, records(t, next.Log, reaction.Yield))
	log.Append(0, waltz.Transaction{Header: causeHeader + 1})
	soon(t, "the owner lacks the kind, and leaves at its event", func() bool { return owner(t, next.Log) == "" })
}
