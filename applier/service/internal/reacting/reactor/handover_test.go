package reactor

import (
	"context"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestHangingCallDoesNotDelayOtherSubjectsInADeploy(t *testing.T) {
	t.Parallel()
	for name, answer := range map[string]error{"succeeds": nil, "fails": os.ErrClosed} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			log := waltztest.New(t, 1)
			c := log.Client()
			answers := make(chan error, 2)
			var slowCalls, skipped atomic.Int64
			call := func(ctx context.Context, a *Attempt) (err error) {
				if string(a.Cause.Data) == "slow" {
					slowCalls.Add(1)
					select {
					case err = <-answers:
					case <-ctx.Done():
					}
				}
				return err
			}
			launch := func() *instance {
				in := withSubjects(t, c, call)
				in.Lease = shortLease
				in.Now = func() time.Time { return time.Now().Add(time.Duration(skipped.Load())) }
				return in.start()
			}
			first := launch()
			causesOf(log, "slow", 1)
			soon(t, "the call hangs", func() bool { return slowCalls.Load() == 1 })

			// A rollback resumes the instance, and two deploys follow.
			serving := first
			resume := func() *instance { first.SetPaused(false); return first }
			for i, next := range []func() *instance{resume, launch, launch} {
				serving.SetPaused(true)
				soon(t, "the lane is free", func() bool { return owner(t, c) == "" })
				serving = next()
				causesOf(log, "well", 1)
				awaitRecords(t, c, reaction.Done, i+1)
			}
			require.EqualValues(t, 1, slowCalls.Load(), "the task runs in one instance at a time")

			answers <- answer
			soon(t, "the call has ended", func() bool { return first.gate.attempts.Load() == 0 })
			answers <- nil
			if answer != nil {
				skipped.Store(int64(2 * time.Hour))
			}
			soon(t, "the owner has no open task", func() bool { return serving.all[0].backingOff.Load() == 0 })
			awaitRecords(t, c, reaction.Done, 4)
			require.Equal(t, answer != nil, slowCalls.Load() == 2)
		})
	}
}

func TestCallThatHasEndedBeforeTheNextOwnerDoesNotDelayItsTask(t *testing.T) {
	t.Parallel()
	log := waltztest.New(t, 1)
	answered, answer := context.WithCancel(t.Context())
	defer answer()
	in := withSubjects(t, log.Client(), func(context.Context, *Attempt) error {
		<-answered.Done()
		return os.ErrClosed
	})
	in.Lease = shortLease
	in.start()
	causesOf(log, "slow", 1)
	soon(t, "the call hangs", func() bool { return in.calls.Load() == 1 })
	in.SetPaused(true)
	soon(t, "the lane is free", func() bool { return owner(t, in.Log) == "" })
	claims := len(records(t, in.Log, reaction.Claimed))
	answer()
	awaitRecords(t, in.Log, reaction.Claimed, claims+1)
	withSubjects(t, log.Client(), nil).start()
	awaitRecords(t, in.Log, reaction.Done, 1)
}

func TestOwnerThatADeployHasEndedCountsAsNoCrash(t *testing.T) {
	t.Parallel()
	in := withSubjects(t, waltztest.New(t, 1).Client(), nil)
	l := in.partitions[0].lanes[0]
	l.add(waltz.Committed{ID: 3}, 0)
	l.claim = reaction.Claim{ID: 8, Owner: "old", Crashes: reaction.Crashes{Takeovers: 1, Oldest: 3}}
	in.takeover = 7
	require.Equal(t, 2, l.crashesAtTakeover().Takeovers)
	in.takeover = 9
	require.Zero(t, l.crashesAtTakeover())
}

func TestSubjectThatTimesOutEndsAFirstTrial(t *testing.T) {
	t.Parallel()
	log := waltztest.New(t, 1)
	var slowCalls atomic.Int64
	for crashes := range int64(takeoversMin + 1) {
		in := withSubjects(t, log.Client(), func(ctx context.Context, a *Attempt) error {
			if string(a.Cause.Data) == "well" {
				return nil
			}
			if slowCalls.Add(1) != takeoversMin+1 {
				<-ctx.Done()
			}
			return os.ErrDeadlineExceeded
		})
		in.Lease = shortLease
		in.beginEarly()
		causesOf(log, "slow", 1)
		if crashes == takeoversMin {
			causesOf(log, "well", 3)
			awaitRecords(t, in.start().Log, reaction.Done, 3)
			break
		}
		in.start()
		soon(t, "a call hangs", func() bool { return slowCalls.Load() > crashes })
		in.frozen.Store(true)
		in.kill()
	}
}

func TestReservationEndsWithItsProcess(t *testing.T) {
	t.Parallel()
	log := waltztest.New(t, 1)
	leaving := withSubjects(t, log.Client(), func(ctx context.Context, _ *Attempt) error {
		<-ctx.Done()
		return ctx.Err()
	})
	leaving.Lease = shortLease
	leaving.start()
	causesOf(log, "slow", 1)
	soon(t, "the call hangs", func() bool { return leaving.calls.Load() == 1 })
	leaving.SetPaused(true)
	soon(t, "the lane is free", func() bool { return owner(t, leaving.Log) == "" })

	var skipped atomic.Int64
	next := withSubjects(t, log.Client(), nil)
	next.Now = func() time.Time { return time.Now().Add(time.Duration(skipped.Load())) }
	next.start()

	// Together with the two waits, the clock passes the time for which one renewal lasts.
	for renewals := 1; renewals <= 2; renewals++ {
		soon(t, "it is renewed", func() bool { return len(records(t, next.Log, reaction.Draining)) >= renewals })
		causesOf(log, "well", 1)
		awaitRecords(t, next.Log, reaction.Done, renewals)
		skipped.Add(int64(3 * time.Second))
	}
	causesOf(log, "well", 1)
	awaitRecords(t, next.Log, reaction.Done, 3)
	require.EqualValues(t, 1, next.all[0].backingOff.Load(), "the task still waits")

	leaving.frozen.Store(true)
	leaving.kill()
	skipped.Add(int64(10 * time.Second))
	awaitRecords(t, next.Log, reaction.Done, 4)
}

func TestSilenceDoesNotCountWhileTheLogIsAway(t *testing.T) {
	t.Parallel()
	l := withSubjects(t, waltztest.New(t, 1).Client(), nil).partitions[0].lanes[0]
	l.claim.Owner = l.r.name
	l.draining[3] = reservation{limit: time.Now().Add(time.Hour), renewEvery: renewMin}

	away, cancel := context.WithCancel(t.Context())
	cancel()
	require.Error(t, l.step(away))
	require.NoError(t, l.step(t.Context()))
	require.Len(t, l.draining, 1)
}
