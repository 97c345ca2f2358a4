package service_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/server"
	"github.com/waltz-log/waltz/waltz"
)

func schemeOf(name string, node *embedded.Waltz) waltz.Scheme {
	return waltz.Scheme{Name: name, Open: func(context.Context, *url.URL) (waltz.Transport, error) {
		return waltz.Transport{Addresses: []string{"embedded:0"}, Dial: node.Dial}, nil
	}}
}

// BenchmarkStart measures a start after n and after 10 n requests with keys: Open, the first new
// request, and the stop. With expiring keys, about the last tenth of them has not expired. The
// allocated bytes show what a start reads in the background.
func BenchmarkStart(b *testing.B) {
	for _, keys := range []string{"expiring", "kept"} {
		for _, requests := range []int{20_000, 200_000} {
			b.Run(fmt.Sprintf("keys=%s/requests=%d", keys, requests), func(b *testing.B) { benchStart(b, keys == "expiring", requests) })
		}
	}
}

func benchStart(b *testing.B, expiring bool, requests int) {
	var clock hostClock
	node, err := embedded.Open(b.Context(), embedded.Options{Dir: b.TempDir(), Server: server.Options{Now: clock.now}})
	require.NoError(b, err)
	defer func() { assert.NoError(b, node.Close(context.Background())) }()
	o := service.Options{
		Name: "bench", Log: "node://", Schemes: []waltz.Scheme{schemeOf("node", node)}, Now: clock.now,
		Database: sqlite.At("sqlite://" + filepath.Join(b.TempDir(), "bench.db")), Logger: slog.New(slog.DiscardHandler),
	}
	if expiring {
		o.RequestKeysFor = keptFor
	}
	var sent atomic.Int64
	request := func(s *service.Service) {
		n := sent.Add(1)
		_, _, err := service.Do(b.Context(), s, service.Request{Key: uuid.NewString()}, func(*service.Decision) (funded, error) {
			return funded{fmt.Sprint(n % 1000), 1}, nil
		})
		assert.NoError(b, err)
	}
	run := func(work func(*service.Service)) {
		s, err := service.Open(b.Context(), o, onFunded)
		require.NoError(b, err)
		ctx, stop := context.WithCancel(b.Context())
		var running sync.WaitGroup
		running.Go(func() { assert.NoError(b, s.Run(ctx)) })
		work(s)
		stop()
		running.Wait()
	}

	run(func(s *service.Service) {
		for tenth := 1; tenth <= 10; tenth++ {
			var callers sync.WaitGroup
			for range 64 {
				callers.Go(func() {
					for sent.Load() < int64(requests*tenth/10) {
						request(s)
					}
				})
			}
			callers.Wait()
			clock.ahead.Add(int64(keptFor))
		}
		require.Eventually(b, func() bool { return !expiring || horizonRows(b, s) <= 2 }, waitMax, 10*time.Millisecond)
		require.NoError(b, s.CatchUp(b.Context()))
	})
	b.ReportAllocs()
	for b.Loop() {
		run(request)
	}
}

// horizonRows returns how many records of the horizon have a key. It is 2 when the sweep has ended.
func horizonRows(b *testing.B, s *service.Service) (n int) {
	assert.NoError(b, s.Read(b.Context(), func(ctx context.Context, v service.View) error {
		return v.QueryRow(ctx, `SELECT count(*) FROM waltz_keys WHERE business_key LIKE 'waltz.horizon:%'`).Scan(&n)
	}))
	return n
}
