package server

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/core/assign"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/server/internal/replication"
)

const (
	// probeEvery is the pause between two questions to a storage or a server.
	probeEvery = 200 * time.Millisecond
	// probeMax is how long an answer may take before the question is sent again.
	probeMax = 3 * time.Second
	// firstProbeMax is how long a server that starts waits for the first answers.
	firstProbeMax = 300 * time.Millisecond
)

// probeFunc asks a target once. A storage has only a name. It returns the number of the process that
// has answered, or 0 if that is not known.
type probeFunc func(ctx context.Context, target metadata.Server) (process uint64, err error)

// contacts asks either all storages or all other servers, again and again, whether they answer.
// Package assign draws the conclusions.
type contacts struct {
	fresh   func() assign.Contact
	probe   probeFunc
	changed func() // called when the report has changed

	running sync.WaitGroup
	mu      sync.Mutex
	all     map[metadata.Server]*contact
	back    chan struct{} // closed and replaced when one answers that did not before
}

// contact is guarded by contacts.mu.
type contact struct {
	assign.Contact
	err     error         // of the last question
	process uint64        // that answered last
	asked   chan struct{} // closed when the first question has ended
	wanted  time.Time     // when keep last named it
	stop    context.CancelFunc
}

func newContacts(fresh func() assign.Contact, probe probeFunc, changed func()) *contacts {
	return &contacts{fresh: fresh, probe: probe, changed: changed, all: map[metadata.Server]*contact{}, back: make(chan struct{})}
}

// keep asks the targets from now on, until ctx ends. It goes on with others for as long as linger,
// so that a server does not escape its probation by losing its entry.
func (c *contacts) keep(ctx context.Context, targets []metadata.Server, linger time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	for _, target := range targets {
		if c.all[target] == nil {
			asking, stop := context.WithCancel(ctx)
			one := &contact{Contact: c.fresh(), asked: make(chan struct{}), stop: stop}
			c.all[target] = one
			c.running.Go(func() { c.ask(asking, target, one) })
		}
		c.all[target].wanted = now
	}
	for target, one := range c.all {
		gone := errors.Is(one.err, errDeserted) || now.Sub(one.wanted) >= linger
		if gone && !slices.Contains(targets, target) {
			one.stop()
			delete(c.all, target)
		}
	}
}

func (c *contacts) ask(ctx context.Context, target metadata.Server, one *contact) {
	asked := sync.OnceFunc(func() { close(one.asked) })
	for ctx.Err() == nil {
		probing, cancel := context.WithTimeout(ctx, probeMax)
		process, err := c.probe(probing, target)
		c.note(one, process, err)
		cancel()
		asked()
		_ = retry.Sleep(ctx, probeEvery)
	}
}

func (c *contacts) note(one *contact, process uint64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := one.Reach()
	if err == nil {
		if process != one.process || process == 0 && errors.Is(one.err, errDeserted) {
			one.Ended()
		}
		one.process = process
		one.Answered()
		if one.err != nil || before == metadata.ReachSilent {
			close(c.back)
			c.back = make(chan struct{})
		}
	}
	stranger := errors.Is(err, errStranger) != errors.Is(one.err, errStranger)
	one.err = err
	if one.Reach() != before || stranger {
		c.changed()
	}
}

func (c *contacts) tick() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, one := range c.all {
		before := one.Reach()
		if one.Tick(); one.Reach() != before {
			c.changed()
		}
	}
}

// awaitFirst waits until each was asked once, but not for long.
func (c *contacts) awaitFirst(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, firstProbeMax)
	defer cancel()
	c.mu.Lock()
	all := slices.Collect(maps.Values(c.all))
	c.mu.Unlock()
	for _, one := range all {
		select {
		case <-one.asked:
		case <-ctx.Done():
		}
	}
}

// state returns how well a target is reached, and the error of the last question.
func (c *contacts) state(target metadata.Server) (metadata.Reach, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	one := c.all[target]
	if one == nil {
		return metadata.ReachSound, nil
	}
	return one.Reach(), one.err
}

// targets returns all that are asked.
func (c *contacts) targets() []metadata.Server {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.all))
}

// failing reports whether the last question to any of them has failed.
func (c *contacts) failing() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Values(c.all)), func(one *contact) bool { return one.err != nil })
}

// comesBack returns a channel that is closed when one answers that does not now.
func (c *contacts) comesBack() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.back
}

// probeStorage asks a storage about a partition that no log has. The answer passes all checks of
// certificate, cluster and name, and does not wait for the disk: a slow disk is as slow for every
// other server.
func (s *Server) probeStorage(ctx context.Context, target metadata.Server) (uint64, error) {
	known := replication.Config{Storages: s.o.Storages, Find: s.o.Find}
	storage, ok := known.Storage(target.Name)
	if !ok {
		return 0, errors.New("storage " + target.Name + " is not known to this server")
	}
	_, err := session.Answer(target.Name, storage.Confirm(ctx, session.Ask(math.MaxInt32)))
	return 0, err
}
