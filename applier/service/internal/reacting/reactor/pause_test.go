package reactor

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestPausedInstanceRecordsTheBeginningAndTakesNoLane(t *testing.T) {
	log := waltztest.New(t, 1).Client()
	held := newInstance(t, log, nil, nil)
	held.SetPaused(true)
	held.start()
	cause(t, log)
	newInstance(t, log, nil, nil).start()
	awaitRecords(t, log, reaction.Done, 1)
	require.Zero(t, held.calls.Load())
}

func TestPauseFinishesAttemptsAndGivesTheLaneUp(t *testing.T) {
	log := waltztest.New(t, 1).Client()
	answer := make(chan struct{})
	in := newInstance(t, log, func(ctx context.Context, _ *Attempt) error {
		<-answer
		return ctx.Err()
	}, nil).start()
	cause(t, log)
	for n := 1; n <= 3; n++ {
		soon(t, "the call runs", func() bool { return in.calls.Load() == int64(n) })
		in.SetPaused(true)
		in.SetPaused(true)
		cause(t, log)
		require.Equal(t, in.name, owner(t, log))
		answer <- struct{}{}
		soon(t, "the lane is free", func() bool { return owner(t, log) == "" })
		awaitRecords(t, log, reaction.Done, n)
		require.EqualValues(t, n, in.calls.Load())
		in.SetPaused(false)
	}
	close(answer)
	awaitRecords(t, log, reaction.Done, 4)
}

func TestRefusedOutcomeLeavesTheTaskOpen(t *testing.T) {
	log := waltztest.New(t, 1).Client()
	fenced := newInstance(t, log, func(context.Context, *Attempt) error { return ErrPaused }, nil).start()
	cause(t, log)
	soon(t, "the lane is free", func() bool { return fenced.calls.Load() > 0 && owner(t, log) == "" })
	newInstance(t, log, nil, nil).start()
	awaitRecords(t, log, reaction.Done, 1)
	require.EqualValues(t, 1, fenced.calls.Load())
	require.Zero(t, fenced.Stats()[0].Failures)
	require.Empty(t, records(t, log, reaction.SetAside))
}

func TestRefusedBeginningIsRecordedLater(t *testing.T) {
	log := waltztest.New(t, 1).Client()
	in := newInstance(t, log, nil, nil)
	in.fenced.Store(true)
	in.SetPaused(true)
	in.start()
	cause(t, log)
	in.fenced.Store(false)
	in.SetPaused(false)
	awaitRecords(t, log, reaction.Done, 1)
}

func TestOwnerSkipsWhatAnOperatorHasDeadLettered(t *testing.T) {
	log := waltztest.New(t, 1).Client()
	answer := make(chan struct{})
	in := newInstance(t, log, func(context.Context, *Attempt) error {
		<-answer
		return nil
	}, func(o *Options) { o.Reactions[0].Concurrency = 1 }).start()
	cause(t, log)
	soon(t, "the call runs", func() bool { return in.calls.Load() == 1 })
	waiting, err := log.Fetch(t.Context(), 0, []waltz.ID{cause(t, log)})
	require.NoError(t, err)
	l := in.partitions[0].lanes[0]
	task := reaction.Task{Lane: l.Lane, ID: waiting[0].ID, Stamp: waiting[0].Stamp}
	record := &reaction.Record{Step: reaction.SetAside, Service: l.Service, Reaction: l.Name, ByOperator: true}
	_, _, err = in.Commit(t.Context(), 0, task.AsideKey(0), record)
	require.NoError(t, err)
	last := cause(t, log)
	soon(t, "the owner has heard", func() bool { return l.inbox.end() >= last })
	close(answer)
	done := awaitRecords(t, log, reaction.Done, 2)
	require.ElementsMatch(t, []waltz.ID{1, last}, []waltz.ID{done[0].Cause.ID, done[1].Cause.ID})
}
