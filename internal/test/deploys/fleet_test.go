package deploys

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service"
)

const serviceName = "office"

// fleet has the instances of the service. Only the test's goroutine starts and ends them.
type fleet struct {
	t        *testing.T
	log      *eventLog
	database *database
	provider *provider
	timers   *timerWatch
	clocks   [2]clock // of the hosts
	hold     bool     // new instances hold their reactions
	started  int
	output   output

	mu   sync.Mutex
	live []*instance // the oldest first
}

// instance is a running release.
type instance struct {
	*service.Service
	program
	release release
	host    int
	link    *link
	cancel  context.CancelFunc
	ended   chan struct{}
	err     error // of Run
}

// output keeps what the instances log.
type output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// instances returns those to which callers may send requests. Some may be fenced, or have ended.
func (f *fleet) instances() []*instance {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.live)
}

// open opens a release on a host. It does not run yet.
func (f *fleet) open(r release, host int) (_ *instance, err error) {
	f.started++
	fmt.Fprintf(&f.output, "instance %d opens on host %d: %v\n", f.started, host, r)
	i := &instance{release: r, host: host, link: f.log.link(), ended: make(chan struct{})}
	i.program = r.build(outside{
		charge: func(key, order string) { f.provider.charge(key, order, i) },
		timer:  f.timers.fired,
	})
	logger := slog.New(slog.NewTextHandler(&f.output, &slog.HandlerOptions{Level: slog.LevelWarn}))
	i.Service, err = service.Open(f.t.Context(), service.Options{
		Name: serviceName, Log: logAddress, Schemes: i.link.schemes(), Database: f.database.Database,
		Version: r.version, Fence: r.fence, Now: f.clocks[host].now, Logger: logger.With("instance", f.started),
		HoldReactions: f.hold,
		ReactionLease: 300 * time.Millisecond, MemoryMax: 1 << 20,
		Tune: func(o *applier.Options) { o.Internal.LettersEvery = 50 * time.Millisecond },
	}, i.events...)
	return i, err
}

// run runs an open instance. It gets requests at once, even before it is ready.
func (f *fleet) run(i *instance) {
	var ctx context.Context
	ctx, i.cancel = context.WithCancel(context.Background())
	go func() {
		defer close(i.ended)
		i.err = i.Run(ctx)
	}()
	f.t.Cleanup(func() { _ = i.end() })
	f.mu.Lock()
	defer f.mu.Unlock()
	f.live = append(f.live, i)
}

func (i *instance) end() error {
	i.cancel()
	<-i.ended
	return i.err
}

func (i *instance) hasEnded() bool {
	select {
	case <-i.ended:
		return true
	default:
		return false
	}
}

// stop ends an instance in order, while it gets requests. It may have ended already, with one of
// the expected errors.
func (f *fleet) stop(i *instance, expected ...error) {
	f.t.Helper()
	err := i.end()
	f.remove(i)
	if !slices.ContainsFunc(expected, func(e error) bool { return errors.Is(err, e) }) {
		require.NoError(f.t, err, "the instance with %v", i.release)
	}
}

// kill ends an instance without another word to the log.
func (f *fleet) kill(i *instance) {
	i.link.cut()
	_ = i.Close()
	_ = i.end()
	f.remove(i)
}

func (f *fleet) remove(i *instance) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.live = slices.DeleteFunc(f.live, func(other *instance) bool { return other == i })
}
