package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/waltz-log/waltz/metadata"
)

var errOutage = errors.New("the test has metadata out of reach")

// Outage is a kind of trouble between a server and the metadata.
type Outage int

// The kinds of outages. While calls fail or hang, every second change takes effect all
// the same.
const (
	NoOutage Outage = iota
	Failing         // calls fail at once; the outcome of changes is unknown
	Hanging         // calls wait until the outage or their context ends
	Mute            // reads work and changes take effect, but no change is answered
)

// Metadata is the metadata as one server sees it. Calls can fail. It remembers every
// change that took effect.
type Metadata struct {
	metadata.Store
	changes *changes
	reads   atomic.Int64

	mu     sync.Mutex
	outage Outage
	over   chan struct{} // closed when the outage changes
	sets   int           // number of changes during outages
}

func newMetadata(s metadata.Store, h *changes, o Outage) *Metadata {
	return &Metadata{Store: s, changes: h, outage: o, over: make(chan struct{})}
}

// Suffer begins an outage, or ends it with [NoOutage].
func (m *Metadata) Suffer(o Outage) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.outage = o
	close(m.over)
	m.over = make(chan struct{})
}

func (m *Metadata) state() (Outage, <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.outage, m.over
}

// pass waits until a call is possible, or returns an error if it fails.
func (m *Metadata) pass(ctx context.Context) error {
	for {
		switch outage, over := m.state(); outage {
		case Failing:
			return errOutage
		case Hanging:
			select {
			case <-over:
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		default:
			return nil
		}
	}
}

// Reads returns the number of calls of Get and List so far.
func (m *Metadata) Reads() int64 { return m.reads.Load() }

// Get implements [metadata.Store].
func (m *Metadata) Get(ctx context.Context, key string) ([]byte, metadata.Version, error) {
	m.reads.Add(1)
	if err := m.pass(ctx); err != nil {
		return nil, 0, &metadata.KeyError{Op: "get", Key: key, Err: err}
	}
	return m.Store.Get(ctx, key)
}

// List implements [metadata.Store].
func (m *Metadata) List(ctx context.Context, key string) ([]string, error) {
	m.reads.Add(1)
	if err := m.pass(ctx); err != nil {
		return nil, &metadata.KeyError{Op: "list", Key: key, Err: err}
	}
	return m.Store.List(ctx, key)
}

// Announce implements [metadata.Store].
func (m *Metadata) Announce(ctx context.Context, key string, value []byte, version metadata.Version) (<-chan struct{}, error) {
	if err := m.pass(ctx); err != nil {
		return nil, &metadata.KeyError{Op: "announce", Key: key, Err: err}
	}
	return m.Store.Announce(ctx, key, value, version)
}

// Set implements [metadata.Store]. During an outage, the caller does not learn that its
// change took effect.
func (m *Metadata) Set(ctx context.Context, key string, value []byte, version metadata.Version) (metadata.Version, error) {
	outage, _ := m.state()
	if outage == NoOutage {
		return m.set(ctx, key, value, version)
	}
	m.mu.Lock()
	m.sets++
	lost := outage != Mute && m.sets%2 == 0
	m.mu.Unlock()
	if !lost {
		if _, err := m.set(context.WithoutCancel(ctx), key, value, version); err != nil && outage == Mute {
			return version, err
		}
	}
	if err := m.pass(ctx); err != nil {
		return version, &metadata.KeyError{Op: "set", Key: key, Err: errors.Join(metadata.ErrUnknown, err)}
	}
	return version, &metadata.KeyError{Op: "set", Key: key, Err: metadata.ErrUnknown}
}

func (m *Metadata) set(ctx context.Context, key string, value []byte, version metadata.Version) (metadata.Version, error) {
	now, err := m.Store.Set(ctx, key, value, version)
	if err == nil {
		m.changes.add(key, now, value)
	}
	return now, err
}

// Watch implements [metadata.Store]. While calls fail or hang, it reports no changes.
func (m *Metadata) Watch(ctx context.Context, key string) (<-chan struct{}, error) {
	in, err := m.Store.Watch(ctx, key)
	if err != nil {
		return nil, err
	}
	out := make(chan struct{}, 1)
	go func() { // ends with ctx
		defer close(out)
		for range in {
			for outage, over := m.state(); outage == Failing || outage == Hanging; outage, over = m.state() {
				select {
				case <-over:
				case <-ctx.Done():
					return
				}
			}
			select {
			case out <- struct{}{}:
			default:
			}
		}
	}()
	return out, nil
}

// changes has all states that the partitions ever had, by key and version.
type changes struct {
	mu  sync.Mutex
	all map[string]map[metadata.Version]metadata.PartitionState
	err error
}

func (c *changes) add(key string, version metadata.Version, value []byte) {
	var m metadata.PartitionState
	err := json.Unmarshal(value, &m)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.all == nil {
		c.all = map[string]map[metadata.Version]metadata.PartitionState{}
	}
	if c.all[key] == nil {
		c.all[key] = map[metadata.Version]metadata.PartitionState{}
	}
	c.all[key][version] = m
	c.err = errors.Join(c.err, err)
}

// judge returns an error if a session, an opened session or a generation ever went back
// (P4), or if a session was opened that no server had claimed (I3).
func (c *changes) judge() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	err := c.err
	for key, states := range c.all {
		var before metadata.PartitionState
		for _, version := range slices.Sorted(maps.Keys(states)) {
			is := states[version]
			if is.Session < before.Session || is.Opened < before.Opened || is.Generation < before.Generation || is.Opened > is.Session {
				err = errors.Join(err, fmt.Errorf("version %d of %s: session %d, opened %d, generation %d came after session %d, opened %d, generation %d",
					version, key, is.Session, is.Opened, is.Generation, before.Session, before.Opened, before.Generation))
			}
			before = is
		}
	}
	return err
}
