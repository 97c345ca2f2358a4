package admission_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/waltz-log/waltz/admission"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

const (
	ms         = time.Millisecond
	requestMax = 10 * time.Second
)

// world is two instances and their callers, in virtual time.
type world struct {
	gates   [2]*admission.Gate
	began   time.Time
	callers sync.WaitGroup

	mu     sync.Mutex
	random *rand.Rand
}

func simulate(t *testing.T, name string, run func(*testing.T, *world)) {
	for seed := range uint64(testrun.Size(1, 2, 8)) {
		t.Run(fmt.Sprintf("%s/seed=%d", name, seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := admission.Options{BytesMax: 512 << 20}
				gates := [2]*admission.Gate{admission.New(o), admission.New(o)}
				run(t, &world{gates: gates, began: time.Now(), random: rand.New(rand.NewPCG(seed, 0))})
			})
		})
	}
}

func (w *world) second() int { return int(time.Since(w.began).Seconds()) }

// backend returns how long a request takes that begins now.
type backend func() time.Duration

// disk serves one request after the other, also for callers who have left.
func disk(perSecond int) backend {
	var free time.Time
	return func() time.Duration {
		took := max(time.Until(free), 0) + time.Second/time.Duration(perSecond)
		free = time.Now().Add(took)
		return took
	}
}

// stream is callers who arrive at random, with a mean rate.
type stream struct {
	lane     string
	rate     float64
	from, to int
	patience time.Duration // default requestMax
	retries  int
	backend  backend

	partitioned bool

	served, refused, gaveUp [200]int // by second
}

func sum(counts []int) (all int) {
	for _, n := range counts {
		all += n
	}
	return all
}

func (s *stream) failures(from int) int { return sum(s.refused[from:]) + sum(s.gaveUp[from:]) }

func (w *world) run(streams ...*stream) {
	seed := w.random.Uint64()
	for i, s := range streams {
		random := rand.New(rand.NewPCG(seed, uint64(i)))
		w.callers.Go(func() {
			time.Sleep(time.Duration(s.from) * time.Second)
			for w.second() < s.to {
				gate := w.gates[random.IntN(2)]
				w.callers.Go(func() {
					for try := 0; try <= s.retries && !w.call(gate, s); try++ {
						time.Sleep(200 * ms)
					}
				})
				time.Sleep(time.Duration(random.ExpFloat64() / s.rate * float64(time.Second)))
			}
		})
	}
	w.callers.Wait()
}

func (w *world) call(gate *admission.Gate, s *stream) bool {
	ctx, cancel := context.WithTimeout(context.Background(), cmp.Or(s.patience, requestMax))
	defer cancel()

	place, err := gate.Enter(ctx, admission.Request{Lane: cmp.Or(s.lane, "route"), Bytes: admission.RequestBytes})
	if err == nil {
		w.mu.Lock()
		took := s.backend()
		w.mu.Unlock()
		err = retry.Sleep(ctx, took)
		if err == nil && s.partitioned {
			place.Overtake()
		}
		place.Leave()
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case err == nil:
		s.served[w.second()]++
	case errors.Is(err, admission.ErrOverloaded):
		s.refused[w.second()]++
	default:
		s.gaveUp[w.second()]++
	}
	return err == nil
}

func TestOverloadKeepsTheCapacity(t *testing.T) {
	for _, c := range []struct {
		capacity, lanes int
		times           float64
		patience        time.Duration
		from, settled   int

		// The seconds in which callers may still fail after the flood. Its last callers wait, pause and wait again,
		// and another caller who arrives just before they leave may then use up its own patience.
		recovers int
	}{
		{30, 1, 4, 2000 * ms, 3, 8, 7},
		{30, 1, 10, 2000 * ms, 3, 8, 7},
		{30, 1, 10, 2000 * ms, 0, 8, 7}, // it has never seen its usual latency
		{100, 1, 1.2, 2000 * ms, 3, 8, 7},
		{100, 1, 4, 500 * ms, 3, 8, 2},
		{100, 5, 4, 2000 * ms, 3, 8, 7}, // lanes take each other's backlog for their usual latency
		{50, 1, 4, requestMax, 3, 35, 3},
	} {
		simulate(t, fmt.Sprint(c), func(t *testing.T, w *world) {
			end := c.settled + 25
			shared := disk(c.capacity)
			share := float64(c.capacity) / float64(c.lanes)
			var all []*stream
			for lane := range c.lanes {
				all = append(all,
					&stream{lane: fmt.Sprint(lane), rate: share / 2, to: end + 10, patience: c.patience, retries: 1, backend: shared},
					&stream{lane: fmt.Sprint(lane), rate: share * (c.times - 0.5), from: c.from, to: end, patience: c.patience, retries: 1, backend: shared})
			}

			w.run(all...)

			var served, refused, gaveUp, afterwards int
			for _, s := range all {
				served += sum(s.served[c.settled:end])
				refused += sum(s.refused[c.settled:end])
				gaveUp += sum(s.gaveUp[c.settled:end])
				afterwards += s.failures(end + c.recovers)
			}
			t.Log("successes by second:", all[1].served[:end])
			assert.Greater(t, served, c.capacity*25*85/100)
			if c.patience == requestMax {
				assert.Greater(t, refused, 2*gaveUp, "the surplus is refused, and does not time out")
			} else {
				assert.Zero(t, refused, "a caller may be patient")
			}
			assert.Zero(t, afterwards)
		})
	}
}

func TestCallersWhoWaitLoseNoRequest(t *testing.T) {
	// between is slow from one second to another, and otherwise fast.
	between := func(w *world, from, to int, slow backend) backend {
		return func() time.Duration {
			if w.second() >= from && w.second() < to {
				return slow()
			}
			return 5 * ms
		}
	}
	always := func(d time.Duration) backend { return func() time.Duration { return d } }
	failover := func(w *world, seconds int) backend {
		end := w.began.Add(time.Duration(3+seconds) * time.Second)
		return between(w, 3, 3+seconds, func() time.Duration { return time.Until(end) })
	}

	// The first stream of each case must lose nothing.
	for name, streams := range map[string]func(*world) []*stream{
		"four fifths of the capacity": func(*world) []*stream {
			return []*stream{{rate: 24, to: 60, patience: 2000 * ms, backend: disk(30)}}
		},
		"a burst": func(*world) []*stream {
			d := disk(100)
			return []*stream{{rate: 800, from: 3, to: 4, backend: d}, {rate: 5, to: 10, patience: 1000 * ms, backend: d}}
		},
		"a failover": func(w *world) []*stream { return []*stream{{rate: 100, to: 15, backend: failover(w, 8)}} },
		"a failover in which others leave": func(w *world) []*stream {
			return []*stream{{rate: 50, to: 10, backend: failover(w, 4)}, {rate: 100, to: 10, patience: 1000 * ms, backend: failover(w, 4)}}
		},
		"a pause in which others leave and retry": func(w *world) []*stream {
			slow, pause := disk(70), failover(w, 5)
			paused := func() time.Duration { return max(pause(), slow()) }
			return []*stream{{rate: 15, to: 14, backend: paused}, {rate: 20, to: 14, patience: 2000 * ms, retries: 9, backend: paused}}
		},
		"cold caches": func(w *world) []*stream {
			return []*stream{{rate: 200, to: 8, patience: 2000 * ms, backend: between(w, 0, 4, always(1500*ms))}}
		},
		"a burst on a slow route": func(*world) []*stream {
			return []*stream{{rate: 300, from: 20, to: 22, backend: always(9000 * ms)}, {rate: 1, to: 20, backend: always(9000 * ms)}}
		},
		"a route that becomes slow": func(w *world) []*stream {
			return []*stream{{rate: 100, to: 30, backend: between(w, 3, 99, always(3000*ms))}}
		},
		"a route that becomes slower for hurried callers": func(w *world) []*stream {
			return []*stream{{rate: 100, to: 30, patience: 2000 * ms, backend: between(w, 3, 99, always(800*ms))}}
		},
		"a route that is fast or slow": func(w *world) []*stream {
			mixed := func() time.Duration { return []time.Duration{ms, 1500 * ms, 1500 * ms}[w.random.IntN(3)] }
			return []*stream{{rate: 100, to: 30, patience: 2000 * ms, backend: mixed}}
		},
		"a slow route that others leave": func(w *world) []*stream {
			varied := func() time.Duration { return time.Duration(500+w.random.IntN(2000)) * ms }
			return []*stream{{rate: 50, to: 30, backend: varied}, {rate: 50, to: 30, patience: 1500 * ms, backend: varied}}
		},
		"a failover of other partitions": func(w *world) []*stream {
			return []*stream{{rate: 50, to: 15, patience: 2000 * ms, backend: always(5 * ms), partitioned: true}, {rate: 100, to: 15, patience: 2000 * ms, backend: failover(w, 8)}}
		},
		"the same, far from the log": func(*world) []*stream {
			return []*stream{{rate: 300, to: 8, patience: 2000 * ms, backend: always(40 * ms), partitioned: true}, {rate: 300, from: 3, to: 8, patience: 2000 * ms, backend: always(time.Minute)}}
		},
		"a burst on a route of half a second": func(*world) []*stream {
			return []*stream{{rate: 3000, from: 5, to: 6, patience: 2000 * ms, backend: always(500 * ms)}, {rate: 10, to: 5, backend: always(500 * ms)}}
		},
		"patient callers in a flood of hurried ones": func(*world) []*stream {
			d := disk(100)
			return []*stream{{rate: 5, from: 10, to: 20, backend: d}, {rate: 20, to: 3, backend: d}, {rate: 400, from: 3, to: 20, patience: 1000 * ms, backend: d}}
		},
		"callers who arrive late in a long outage": func(w *world) []*stream {
			return []*stream{{rate: 50, from: 17, to: 22, backend: failover(w, 16)}, {rate: 100, to: 17, backend: failover(w, 16)}}
		},
		"a flood in another lane": func(*world) []*stream {
			return []*stream{{rate: 50, to: 10, patience: 20 * ms, backend: always(5 * ms)}, {lane: "query", rate: 200, to: 10, patience: 2000 * ms, backend: disk(10)}}
		},
	} {
		simulate(t, name, func(t *testing.T, w *world) {
			all := streams(w)

			w.run(all...)

			assert.Zero(t, all[0].failures(0), "successes by second: %v", all[0].served[:30])
		})
	}
}

// lackCPU makes both gates find their cores busy, until a second.
func (w *world) lackCPU(until int) {
	w.callers.Go(func() {
		for w.second() < until {
			w.gates[0].NoteLag()
			w.gates[1].NoteLag()
			time.Sleep(500 * ms)
		}
	})
}

func TestAScarceCPUIsNotSpentOnCallersWhoLeave(t *testing.T) {
	simulate(t, "a flood is refused", func(t *testing.T, w *world) {
		d := disk(100)
		flood := &stream{rate: 1000, from: 3, to: 20, patience: 2000 * ms, retries: 1, backend: d}
		w.lackCPU(20)

		w.run(flood, &stream{rate: 20, to: 3, backend: d})

		assert.Greater(t, sum(flood.refused[10:20]), 2*sum(flood.gaveUp[10:20]))
		assert.Greater(t, sum(flood.served[10:20]), 100*10*85/100)
	})

	simulate(t, "a burst of patient callers is served", func(t *testing.T, w *world) {
		d := disk(100)
		burst := &stream{rate: 600, from: 3, to: 4, backend: d}
		w.lackCPU(12)

		w.run(burst, &stream{rate: 20, to: 3, backend: d})

		assert.Zero(t, burst.failures(0))
	})
}

func TestAPauseIsNoReasonToRefuseForTheCPU(t *testing.T) {
	simulate(t, "pause", func(t *testing.T, w *world) {
		d := disk(100)
		paused := func() time.Duration {
			if w.second() < 10 {
				return d()
			}
			return max(time.Until(w.began.Add(14*time.Second)), 0) + 5*ms
		}
		hurried := &stream{rate: 300, from: 3, to: 15, patience: 1000 * ms, backend: paused}
		w.lackCPU(15)

		w.run(hurried, &stream{rate: 20, to: 3, backend: d})

		assert.Zero(t, sum(hurried.refused[:]), "refusals by second: %v", hurried.refused[:16])
	})
}
