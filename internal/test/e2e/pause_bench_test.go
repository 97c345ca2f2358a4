package e2e

import (
	"context"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/lab/torture/tcplink"
	"github.com/waltz-log/waltz/waltz"
)

// BenchmarkPause gives one server after the other a fault, under load. It reports the longest pause of
// all rounds, for a client that appends and for another one that only follows the feeds. Run it with
// -benchtime 6x.
func BenchmarkPause(b *testing.B) {
	b.Run("server=killed", func(b *testing.B) {
		s := startServers(b, 3)
		benchmarkPause(b, s, func(p *localcluster.Process) func() {
			require.NoError(b, p.Signal(syscall.SIGKILL))
			return func() { s.restart(p) }
		})
	})
	b.Run("server=frozen", func(b *testing.B) {
		benchmarkPause(b, startServers(b, 3), func(p *localcluster.Process) func() {
			require.NoError(b, p.Signal(syscall.SIGSTOP))
			return func() { require.NoError(b, p.Signal(syscall.SIGCONT)) }
		})
	})
	b.Run("server=cut-off", func(b *testing.B) {
		s, links := planServers(b, localcluster.Options{Partitions: 3, Links: true}), map[string]*tcplink.Link{}
		for _, l := range s.Links {
			link, err := tcplink.Listen(l.Listen, l.To)
			require.NoError(b, err)
			b.Cleanup(func() { _ = link.Close() })
			links[l.Name] = link
		}
		set := func(t tcplink.Trouble) {
			for _, storage := range s.Storages[:2] {
				links[storage.Name].Set(t)
			}
		}
		benchmarkPause(b, s.up(), func(p *localcluster.Process) func() {
			pid, _ := p.Pid()
			set(tcplink.Trouble{Mute: true, Deaf: true, From: pid})
			return func() { set(tcplink.Trouble{}) }
		})
	})
}

func benchmarkPause(b *testing.B, s *severalServers, fault func(*localcluster.Process) (repair func())) {
	load, feeds := s.load(1, 512), s.follow()
	var appendsMax, feedsMax time.Duration
	for round := 0; b.Loop(); round++ {
		eventually(b, "each server owns a partition", func() bool { return s.owning() == len(s.Servers) })
		load.goesOn(20)
		feeds.goOn(b)
		load.longest()
		feeds.longest()
		repair := fault(s.Servers[round%len(s.Servers)])
		load.goesOn(20)
		feeds.goOn(b)
		appendsMax, feedsMax = max(appendsMax, load.longest()), max(feedsMax, feeds.longest())
		repair()
	}
	b.ReportMetric(appendsMax.Seconds()*1000, "append-pause-ms")
	b.ReportMetric(feedsMax.Seconds()*1000, "feed-pause-ms")
}

// owning returns the number of servers that a new client hears of as owners.
func (s *severalServers) owning() int {
	ctx, cancel := context.WithTimeout(context.Background(), patience())
	defer cancel()
	var mu sync.Mutex
	owners := map[string]bool{}
	c, err := waltz.Dial(ctx, s.url(), waltz.Options{Hooks: waltz.Hooks{Connected: func(addr string) {
		mu.Lock()
		defer mu.Unlock()
		owners[addr] = true
	}}})
	require.NoError(s.t, err)
	for p := range waltz.Partition(c.Partitions()) {
		_, err := c.Append(ctx, p, waltz.Transaction{})
		require.NoError(s.t, err)
	}
	require.NoError(s.t, c.Close())
	return len(owners)
}

// followers follow the feeds of all partitions.
type followers struct {
	mu   sync.Mutex
	last []time.Time // by partition, when something came
	gap  time.Duration
}

func (s *severalServers) follow() *followers {
	ctx, cancel := context.WithCancel(context.Background())
	c, err := waltz.Dial(ctx, s.url(), waltz.Options{})
	require.NoError(s.t, err)
	f := &followers{last: slices.Repeat([]time.Time{time.Now()}, c.Partitions())}
	var running sync.WaitGroup
	s.t.Cleanup(func() {
		cancel()
		running.Wait()
		require.NoError(s.t, c.Close())
	})
	for p := range f.last {
		feed, err := c.Subscribe(ctx, waltz.SubscribeOptions{Partition: waltz.Partition(p)})
		require.NoError(s.t, err)
		running.Go(func() {
			for {
				if _, err := feed.Next(ctx, 0); ctx.Err() != nil || !assert.NoError(s.t, err) {
					return
				}
				f.mu.Lock()
				f.gap, f.last[p] = max(f.gap, time.Since(f.last[p])), time.Now()
				f.mu.Unlock()
			}
		})
	}
	return f
}

// goOn waits until each feed has brought something more.
func (f *followers) goOn(t testing.TB) {
	now := time.Now()
	eventually(t, "feeds go on", func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		return !slices.ContainsFunc(f.last, now.After)
	})
}

// longest returns the longest pause of a feed since the last call.
func (f *followers) longest() (d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	d, f.gap = f.gap, 0
	return d
}
