package service_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/server"
	"github.com/waltz-log/waltz/storage"
)

// hostClock is the clock of one host.
type hostClock struct{ ahead atomic.Int64 }

func (c *hostClock) now() time.Time { return time.Now().Add(time.Duration(c.ahead.Load())).Round(0) }

func TestOneWrongClockFiresNoTimerEarly(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	for _, host := range []string{"log", "owner", "standby"} {
		for _, by := range []time.Duration{24 * time.Hour, -24 * time.Hour} {
			for _, corrected := range []bool{true, false} {
				t.Run(fmt.Sprintf("host=%s,by=%v,corrected=%v", host, by, corrected), func(t *testing.T) {
					if by < 0 || corrected != (host == "log") {
						testrun.Long(t)
					}
					t.Parallel()
					checkWrongClock(t, host, by, corrected)
				})
			}
		}
	}
}

// checkWrongClock lets one host's clock jump for a while, or be wrong all the time.
func checkWrongClock(t *testing.T, host string, by time.Duration, corrected bool) {
	clocks := map[string]*hostClock{"log": {}, "owner": {}, "standby": {}}
	if !corrected {
		clocks[host].ahead.Store(int64(by))
	}
	node, err := embedded.Open(t.Context(), embedded.Options{
		Dir: "/log", FS: vfs.NewMem(), Listen: "127.0.0.1:0",
		Server: server.Options{Now: clocks["log"].now}, Storage: storage.Options{JournalFileBytes: 4 << 20},
	})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, node.Close(context.Background())) })

	type held struct {
		Seat string
		At   time.Time // the true time before the commit
	}
	const delay = 400 * time.Millisecond
	var reminded sync.Map
	events := []service.Event{
		service.Apply("held", func(*service.Writes, held) {}),
		service.Then("remind", delay, func(d *service.Decision, h held) error {
			assert.GreaterOrEqual(t, time.Since(h.At), delay-50*time.Millisecond, "the short timer of %s", h.Seat)
			reminded.Store(h.Seat, d.Now())
			return service.Unchanged()
		}),
		service.Then("release", time.Hour, func(_ *service.Decision, h held) error {
			t.Errorf("the timer of an hour has fired for %s", h.Seat)
			return service.Unchanged()
		}),
	}
	start := func(host string) *running {
		s := site{t: t, system: "sqlite"}.emptied()
		s.Name = "test"
		s.Log = "waltz://" + node.Addr().String()
		s.Now = clocks[host].now
		s.ReactionLease = 100 * time.Millisecond
		return s.start(events...)
	}
	await := func(seat string) {
		var due any
		soon(t, "the short timer of "+seat, func() (fired bool) {
			due, fired = reminded.Load(seat)
			return fired
		})
		if corrected || host != "log" {
			require.WithinDuration(t, time.Now(), due.(time.Time), time.Hour, "Decision.Now of %s", seat)
		}
	}

	owner := start("owner")
	owner.put(held{"before", time.Now()})
	await("before")
	standby := start("standby")
	standby.put(held{"beside", time.Now()})
	await("beside")
	clocks[host].ahead.Store(int64(by))
	owner.put(held{"during", time.Now()})
	await("during")
	if corrected {
		clocks[host].ahead.Store(0)
	}
	owner.put(held{"after", time.Now()})
	await("after")

	owner.put(held{"restart", time.Now()})
	require.NoError(t, standby.stop())
	require.NoError(t, owner.stop())
	owner = start("owner")
	await("restart")
	owner.put(held{"last", time.Now()})
	await("last")
}

// The log's clock is behind for the cause, and is corrected while no instance runs.
func TestTimestampFromASlowClockIsRemembered(t *testing.T) {
	s := onSQLite(t, 1).clocked().with(func(o *service.Options) {
		o.Now = func() time.Time { return time.Now().Add(2 * week) }
	})
	soonAfter := service.Then("soon", time.Millisecond, func(*service.Decision, returned) error { return errNo })
	events := withLibrary(fine, soonAfter)
	s.after(events, lent{"a"})
	s.log.Advance(2 * week)
	s = s.clocked()
	r := s.start(events...)
	r.put(returned{"a"})
	s.outcomes("soon", 1)
	require.NoError(t, r.stop())
	s.outcomes("fine", 0)

	s.start(events...)
	s.log.Advance(week)
	s.outcomes("fine", 1)
}
