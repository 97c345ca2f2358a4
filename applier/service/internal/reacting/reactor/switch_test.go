package reactor

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// operate commits a switch, from an operator whose clock shows at.
func (in *instance) operate(step reaction.Step, at time.Time) {
	record := &reaction.Record{Step: step, Service: "test", Reaction: "mail"}
	_, _, err := in.Commit(in.t.Context(), 0, record.SwitchKey(at), record)
	require.NoError(in.t, err)
}

func TestOperatorsPauseUsesNoAttemptAndOutlastsInstances(t *testing.T) {
	log := waltztest.New(t, 1).Client()
	answer := make(chan error, 1)
	first := newInstance(t, log, func(context.Context, *Attempt) error { return <-answer }, nil).start()
	cause(t, log)
	soon(t, "the call runs", func() bool { return first.calls.Load() == 1 })

	// The task's only attempt fails after the pause has come.
	first.operate(reaction.Paused, time.Now())
	cause(t, log)
	soon(t, "the reaction is paused", func() bool { return first.Stats()[0].Held })
	answer <- errors.New("the provider is down")
	soon(t, "the lane is free", func() bool { return owner(t, log) == "" })
	require.Empty(t, records(t, log, reaction.SetAside))
	require.EqualValues(t, 1, first.calls.Load())

	first.kill()
	second := newInstance(t, log, nil, nil).start()
	require.True(t, second.Stats()[0].Held)

	second.operate(reaction.Resumed, time.Now().Add(-time.Hour))
	awaitRecords(t, log, reaction.Done, 2)
	require.False(t, newInstance(t, log, nil, nil).start().Stats()[0].Held, "the order of the log counts, and no clock")
}

func TestTaskWaitsAsLongAsItAsks(t *testing.T) {
	log := waltztest.New(t, 1).Client()
	const wait = 300 * time.Millisecond
	var failed, repeated atomic.Pointer[time.Time]
	call := func(_ context.Context, a *Attempt) error {
		if a.Number == 1 {
			failed.Store(new(time.Now()))
			return Later(wait, errors.New("too many requests"))
		}
		repeated.Store(new(time.Now()))
		return nil
	}
	newInstance(t, log, call, func(o *Options) {
		o.Reactions[0].Attempts = 2
		o.Reactions[0].BackoffMax = time.Millisecond
	}).start()

	cause(t, log)
	awaitRecords(t, log, reaction.Done, 1)

	require.Greater(t, repeated.Load().Sub(*failed.Load()), wait*9/10)
}

func TestALaneIsNotTakenBeforeItsFeedHasBroughtAPause(t *testing.T) {
	log := waltztest.New(t, 1).Client()
	in := newInstance(t, log, nil, nil).start()

	// The index reads the key, and the feed reads the data. So only the index has this pause.
	pause := &reaction.Record{Step: reaction.Paused, Service: "test", Reaction: "mail"}
	_, _, err := in.Commit(t.Context(), 0, pause.SwitchKey(time.Now()), &reaction.Record{Step: reaction.Paused, Service: "test", Reaction: "other"})
	require.NoError(t, err)
	cause(t, log)

	soon(t, "the reaction is paused, or has run", func() bool { return in.Stats()[0].Held || in.calls.Load() > 0 })
	require.Zero(t, in.calls.Load())
	in.operate(reaction.Resumed, time.Now())
	awaitRecords(t, log, reaction.Done, 1)
}
