package reactor

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/url"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// smallWindow is the number of tasks in the window of an instance of withSubjects.
const smallWindow = windowBytesMin / taskBytes

// withSubjects returns an instance with four slots, and one for each subject. The data of a cause is its subject.
func withSubjects(t *testing.T, log *waltz.Client, call func(context.Context, *Attempt) error) *instance {
	in := newInstance(t, log, call, func(o *Options) {
		o.Reactions[0].Attempts = 2
		o.Reactions[0].Subjects = &Subjects{Of: func(c *waltz.Committed) string { return string(c.Data) }, Concurrency: 1}
	})
	l := in.partitions[0].lanes[0]
	l.bytesMax = windowBytesMin
	l.inbox.bytesMax = windowBytesMin
	l.subjectSparesMax = 3
	return in
}

func causesOf(log *waltztest.Log, subject string, n int) {
	for range n {
		log.Append(0, waltz.Transaction{Header: causeHeader, Data: []byte(subject)})
	}
}

func TestOtherSubjectsPassABacklogThatExceedsTheWindow(t *testing.T) {
	t.Parallel()
	log := waltztest.New(t, 1)
	c := log.Client()
	answer := make(chan struct{})
	in := withSubjects(t, c, func(ctx context.Context, a *Attempt) error {
		if string(a.Cause.Data) == "slow" {
			select {
			case <-answer:
			case <-ctx.Done():
			}
		}
		return nil
	}).start()
	causesOf(log, "slow", 4*smallWindow)
	causesOf(log, "well", 1)
	awaitRecords(t, c, reaction.Done, 1)
	require.LessOrEqual(t, in.calls.Load(), int64(2))

	// An operator dead-letters a task that is only in the log.
	l := in.partitions[0].lanes[0]
	all := slices.DeleteFunc(log.All(0), func(c waltz.Committed) bool { return c.Header != causeHeader })
	task := reaction.Task{Lane: l.Lane, ID: all[3*smallWindow].ID, Stamp: all[3*smallWindow].Stamp}
	record := &reaction.Record{Step: reaction.SetAside, Service: l.Service, Reaction: l.Name, ByOperator: true}
	id, _, err := in.Commit(t.Context(), 0, task.AsideKey(0), record)
	require.NoError(t, err)
	soon(t, "the owner has heard", func() bool { return l.inbox.end() >= id })
	close(answer)
	for _, done := range awaitRecords(t, c, reaction.Done, 4*smallWindow) {
		require.NotEqual(t, task.ID, done.Cause.ID)
	}
	require.EqualValues(t, 4*smallWindow, in.calls.Load())
}

func TestFailingSubjectDoesNotTakeAllSparePlaces(t *testing.T) {
	t.Parallel()
	log := waltztest.New(t, 1)
	in := withSubjects(t, log.Client(), func(_ context.Context, a *Attempt) error {
		if string(a.Cause.Data) == "failing" {
			return errors.New("refused")
		}
		return nil
	}).start()
	causesOf(log, "failing", 2*smallWindow)
	causesOf(log, "well", smallWindow)
	awaitRecords(t, in.Log, reaction.Done, smallWindow)
	require.Less(t, in.all[0].backingOff.Load(), int64(smallWindow/2))
}

func TestQueuedTasksRunOnceThroughHandOvers(t *testing.T) {
	t.Parallel()
	const tasks = 200
	log := waltztest.New(t, 1)
	var both [2]*instance
	var called, running sync.Map
	var calls atomic.Int64
	for i := range both {
		both[i] = withSubjects(t, log.Client(), func(_ context.Context, a *Attempt) error {
			_, again := called.LoadOrStore(a.ID, true)
			assert.False(t, again, "task %d runs twice", a.ID)
			_, busy := running.LoadOrStore(string(a.Cause.Data), true)
			assert.False(t, busy, "the subject has two slots")
			defer running.Delete(string(a.Cause.Data))
			if calls.Add(1)%30 == 0 {
				both[1-i].SetPaused(false)
				both[i].SetPaused(true)
			}
			return nil
		})
		both[i].SetPaused(true)
		both[i].start()
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range tasks {
		causesOf(log, string("aaaaabbbcd"[random.IntN(10)]), 1)
	}
	both[0].SetPaused(false)
	awaitRecords(t, both[0].Log, reaction.Done, tasks)
}

func TestSubjectHasOneSlotFromATimeoutToAnAnswer(t *testing.T) {
	t.Parallel()
	log := waltztest.New(t, 1)
	answers := make(chan error, 1)
	in := withSubjects(t, log.Client(), func(ctx context.Context, a *Attempt) (err error) {
		if string(a.Cause.Data) == "slow" {
			select {
			case err = <-answers:
			case <-ctx.Done():
			}
		}
		return err
	})
	in.all[0].quotas.limit = 3
	in.start()
	causesOf(log, "slow", 1)
	answers <- &url.Error{Err: os.ErrDeadlineExceeded}
	soon(t, "the task backs off", func() bool { return in.all[0].backingOff.Load() == 1 })

	causesOf(log, "slow", 4)
	causesOf(log, "well", 1)
	awaitRecords(t, in.Log, reaction.Done, 1)
	require.LessOrEqual(t, in.calls.Load(), int64(3))
	answers <- nil
	soon(t, "the subject has three slots", func() bool { return in.calls.Load() == 6 })
}

func TestDiscardStopsARetryThatWaitsForASlot(t *testing.T) {
	t.Parallel()
	log := waltztest.New(t, 1)
	answered, answer := context.WithCancel(t.Context())
	defer answer()
	started := make(chan reaction.Task, 8)
	in := withSubjects(t, log.Client(), func(_ context.Context, a *Attempt) error {
		if !a.Requested() {
			return Final(errors.New("refused"))
		}
		started <- a.Task
		<-answered.Done()
		return nil
	}).start()
	causesOf(log, "ada", 3)
	dead := awaitRecords(t, in.Log, reaction.SetAside, 3)
	l := in.partitions[0].lanes[0]
	operate := func(key string, r reaction.Record) {
		r.Service = l.Service
		r.Reaction = l.Name
		id, _, err := in.Commit(t.Context(), 0, key, &r)
		require.NoError(t, err)
		soon(t, "the owner has heard", func() bool { return l.inbox.end() >= id })
	}
	operate(l.AskKey(time.Now()), reaction.Record{Step: reaction.Retry, Range: &reaction.Range{Last: 1000}})
	slices.SortFunc(dead, func(a, b reaction.Record) int { return int(a.Cause.ID - b.Cause.ID) })
	second := <-started
	second.ID = dead[1].Cause.ID
	operate(second.DoneKey(), reaction.Record{Step: reaction.Discarded, ByOperator: true})
	answer()
	require.Equal(t, dead[2].Cause.ID, (<-started).ID)
}
