package reads

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/lab/bench"
)

const (
	callers = 64
	// Each side runs so often for so long, in turns.
	turns    = 5
	turnTime = 1500 * time.Millisecond
)

// implementation is the service or plain SQL. at is the number of an instance.
type implementation interface {
	update(ctx context.Context, at int, u updated) error
	read(ctx context.Context, at int, way string, id int64) (updates int64, _ error)
	catchUp(ctx context.Context) error
}

// side checks that each read of an implementation has all updates that were acknowledged before it began.
type side struct {
	implementation
	ofRecord [recordCount]atomic.Int64
	ofOwner  [recordCount / perOwner]atomic.Int64
}

func (s *side) write(ctx context.Context) error {
	id := randomID()
	if err := s.update(ctx, rand.IntN(2), updated{id, rand.IntN(10), fmt.Sprintf("%0100d", rand.Int64())}); err != nil {
		return err
	}
	s.ofRecord[id].Add(1)
	s.ofOwner[id/perOwner].Add(1)
	return nil
}

func (s *side) check(ctx context.Context, at int, way string) error {
	if way == blend {
		way = []string{get, get, get, get, get, get, get, list, list, query}[rand.IntN(10)]
	}
	id := randomID()
	least := s.ofOwner[id/perOwner].Load()
	switch way {
	case get:
		least = s.ofRecord[id].Load()
	case staleGet:
		least = 0
	}

	ctx, cancel := context.WithTimeout(ctx, time.Minute) // a request has a deadline, so it passes the admission gate
	defer cancel()
	seen, err := s.read(ctx, at, way, id)
	if err == nil && seen < least {
		return fmt.Errorf("%s of record %d has %d updates, but %d were acknowledged", way, id, seen, least)
	}
	return err
}

// rate returns the calls per second of workload B, including the time until the tables show all updates.
func (s *side) rate(ctx context.Context, way string, d time.Duration) (float64, error) {
	load := bench.Start(ctx, callers, func() bench.Call {
		return func(ctx context.Context) error {
			if rand.IntN(100) < 5 {
				return s.write(ctx)
			}
			return s.check(ctx, rand.IntN(2), way)
		}
	})
	err := errors.Join(retry.Sleep(ctx, d), load.Drain(), s.catchUp(ctx))
	return load.Tally().PerSec(), err
}

// latency returns the median milliseconds of one caller at the second instance, beside 200 writes a second.
func (s *side) latency(ctx context.Context, way string, d time.Duration) (float64, error) {
	writes := bench.StartAtRate(ctx, 200, s.write)
	var took []time.Duration
	var err error
	for end := time.Now().Add(d); err == nil && time.Now().Before(end); {
		began := time.Now()
		err = s.check(ctx, 1, way)
		took = append(took, time.Since(began))

		// Without a pause, most reads would fall between the writes, since those are quicker.
		_ = retry.Sleep(ctx, rand.N(10*time.Millisecond)) // the next read reports the end of ctx
	}
	return bench.Millis(bench.Quantile(took, 50)), errors.Join(err, writes.Drain(), s.catchUp(ctx))
}

// compare lets the service and plain SQL take turns for each way, and reports the medians.
func compare(b *testing.B, place, unit string, measure func(*side, context.Context, string, time.Duration) (float64, error), ways ...string) {
	at := newSite(b, setting{place: place, partitions: 1, roundTrip: time.Millisecond, owners: recordCount / perOwner})
	ours := &side{implementation: at.instances}
	theirs := &side{implementation: newRival(b, at.delayed())}

	for _, way := range ways {
		b.Run("read="+way, func(b *testing.B) {
			turn := func(s *side, d time.Duration) float64 {
				figure, err := measure(s, b.Context(), way, d)
				require.NoError(b, err)
				return figure
			}
			turn(ours, turnTime/2) // it opens connections, and prepares statements
			turn(theirs, turnTime/2)

			var service, sql, ratios []float64
			for i := range turns {
				service = append(service, turn(ours, turnTime))
				sql = append(sql, turn(theirs, turnTime))
				ratios = append(ratios, service[i]/sql[i])
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(bench.Quantile(service, 50), unit)
			b.ReportMetric(bench.Quantile(sql, 50), "sql-"+unit)
			b.ReportMetric(bench.Quantile(ratios, 50), "times-sql")
		})
	}
}

func BenchmarkRate(b *testing.B) {
	b.Run("log="+direct, func(b *testing.B) { compare(b, direct, "calls/s", (*side).rate, get, list, staleGet, query, blend) })
	b.Run("log="+relay, func(b *testing.B) { compare(b, relay, "calls/s", (*side).rate, get, blend) })
	b.Run("log="+mariaDB, func(b *testing.B) { compare(b, mariaDB, "calls/s", (*side).rate, get, list, query) })
}

func BenchmarkBesideWrites(b *testing.B) {
	compare(b, direct, "ms", (*side).latency, get, list, query)
}

// With a long round trip, the median time of a read shows how many round trips it needs in a row.
func BenchmarkRoundTrips(b *testing.B) {
	const roundTrip = 20 * time.Millisecond
	for _, at := range []setting{{place: direct, partitions: 1}, {place: relay, partitions: 16}, {place: mariaDB, partitions: 1}} {
		at.roundTrip = roundTrip
		at.report = true
		at.owners = 1

		b.Run(fmt.Sprintf("log=%s/partitions=%d", at.place, at.partitions), func(b *testing.B) {
			s := newSite(b, at)
			b.ReportMetric(0, "ns/op")
			for _, way := range []string{get, list, staleGet, query, report} {
				var took []time.Duration
				for range 90 { // a slow first answer of the log costs the reads of the next two seconds a round trip
					began := time.Now()
					_, err := s.instances.read(b.Context(), 1, way, 0)
					require.NoError(b, err)
					took = append(took, time.Since(began))
				}
				b.ReportMetric(float64(bench.Quantile(took, 50)/roundTrip), way)
			}
		})
	}
}
