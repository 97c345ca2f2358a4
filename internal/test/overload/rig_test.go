package overload

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

const patience = 2 * time.Second

// rig is two instances of the bank, and their database behind a link that can be slowed or paused.
type rig struct {
	b         *testing.B
	database  string
	addresses [2]string
	pids      [2]int
	client    http.Client

	perByte atomic.Int64 // the link's delay, in nanoseconds
	pause   sync.RWMutex
	ids     atomic.Int64
	unready atomic.Int64

	mu        sync.Mutex
	confirmed []int64
	refused   []int64 // in every attempt
}

func start(b *testing.B, server *dbtest.Server, environment ...string) *rig {
	r := &rig{b: b, database: server.NewDatabase(b), client: http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 500}}}
	link, stop := dbtest.Intercept(b, r.database, func(piece []byte) bool {
		r.pause.RLock()
		defer r.pause.RUnlock()
		retry.Sleep(r.b.Context(), time.Duration(r.perByte.Load()*int64(len(piece))))
		return true
	})
	b.Cleanup(stop)

	for i := range r.addresses {
		r.addresses[i] = dbtest.FreeAddress(b)
		log := link + "&listen=auto&advertise=127.0.0.1"
		instance := exec.CommandContext(b.Context(), os.Args[0], "--listen", r.addresses[i], "--metrics-listen", dbtest.FreeAddress(b))
		instance.Env = slices.Concat(os.Environ(), environment, []string{instanceVariable + "=1", "WALTZ_LOG=" + log, "WALTZ_DB=" + link})
		if testing.Verbose() {
			instance.Stderr = os.Stderr
		}
		require.NoError(b, instance.Start())
		b.Cleanup(func() { instance.Wait() })

		r.pids[i] = instance.Process.Pid
		r.await(i, "/readyz")
		r.addresses[i] = behindProxy(b, r.addresses[i])
	}

	r.offer(2*time.Second, &stream{rate: 20})
	r.unready.Store(0)
	return r
}

func (r *rig) await(instance int, path string) {
	require.Eventually(r.b, func() bool {
		status, _ := r.post(instance, path, request{}, time.Minute)
		return status == http.StatusOK
	}, 2*time.Minute, 100*time.Millisecond)
}

// post returns the status 0 if there is no answer in time.
func (r *rig) post(instance int, path string, q request, wait time.Duration) (status int, refused bool) {
	ctx, cancel := context.WithTimeout(r.b.Context(), wait)
	defer cancel()
	body, _ := json.Marshal(q)
	post, _ := http.NewRequestWithContext(ctx, "POST", "http://"+r.addresses[instance]+path, bytes.NewReader(body))
	post.Header.Set("Idempotency-Key", fmt.Sprint(q.ID))

	answer, err := r.client.Do(post)
	if err != nil {
		return 0, false
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body)
	return answer.StatusCode, bytes.Contains(text, []byte("overloaded"))
}

// stream is callers who arrive at a fixed rate, wait two seconds, and retry once.
type stream struct {
	rate    float64
	until   time.Duration // default: the end
	path    string        // default /pay
	request request       // without an account, each caller takes a random one
	patient bool          // they call the first instance once, and wait for any answer

	calls    []call
	refusals int
}

type call struct {
	began, ended time.Duration
	attempts     int
	ok           bool
}

func (r *rig) call(s *stream, zero time.Time) {
	q := s.request
	q.ID = r.ids.Add(1)
	q.Account = cmp.Or(q.Account, 2+rand.Int64N(10_000))
	instances, attempts, wait := 2, 2, patience
	if s.patient {
		instances, attempts, wait = 1, 1, time.Minute
	}

	c := call{began: time.Since(zero)}
	refusals := 0
	for ; c.attempts < attempts && !c.ok; c.attempts++ {
		retry.Sleep(r.b.Context(), time.Duration(c.attempts*(100+rand.IntN(200)))*time.Millisecond)
		status, refused := r.post(rand.IntN(instances), cmp.Or(s.path, "/pay"), q, wait)
		c.ok = status == http.StatusOK
		if refused {
			refusals++
		}
	}
	c.ended = time.Since(zero)

	r.mu.Lock()
	defer r.mu.Unlock()
	s.calls = append(s.calls, c)
	s.refusals += refusals
	if c.ok && s.path == "" {
		r.confirmed = append(r.confirmed, q.ID)
	}
	if refusals == c.attempts {
		r.refused = append(r.refused, q.ID)
	}
}

// offer runs some streams, and probes /readyz of each instance once a second, with the timeout of Kubernetes.
func (r *rig) offer(length time.Duration, streams ...*stream) {
	var all sync.WaitGroup
	zero := time.Now()
	repeat := func(rate float64, until time.Duration, do func()) {
		all.Go(func() {
			for at := time.Duration(0); at < until; at += time.Duration(float64(time.Second) / rate) {
				retry.Sleep(r.b.Context(), at-time.Since(zero))
				all.Go(do)
			}
		})
	}

	for _, s := range streams {
		repeat(s.rate, cmp.Or(s.until, length), func() { r.call(s, zero) })
	}
	for i := range r.addresses {
		repeat(1, length, func() {
			if status, _ := r.post(i, "/readyz", request{}, time.Second); status != http.StatusOK {
				r.unready.Add(1)
			}
		})
	}
	all.Wait()
}

// successes returns their rate in a period.
func (s *stream) successes(from, to time.Duration) (rate float64) {
	for _, c := range s.calls {
		if c.ok && c.ended >= from && c.ended < to {
			rate += 1 / (to - from).Seconds()
		}
	}
	return rate
}

func (s *stream) median(from time.Duration) time.Duration {
	var all []time.Duration
	for _, c := range s.calls {
		if c.began >= from {
			all = append(all, c.ended-c.began)
		}
	}
	slices.Sort(all)
	return all[len(all)/2]
}

// normalFrom returns the time from which every new call has succeeded at its first attempt, within a second.
func (s *stream) normalFrom() (from time.Duration) {
	for _, c := range s.calls {
		if !c.ok || c.attempts > 1 || c.ended-c.began > time.Second {
			from = max(from, c.began)
		}
	}
	return from
}

// cpuSeconds returns the CPU time of both instances so far, or 0 without Linux.
func (r *rig) cpuSeconds() (seconds float64) {
	for _, pid := range r.pids {
		if stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)); err == nil {
			var user, system float64
			fmt.Sscan(strings.Join(strings.Fields(string(stat))[13:15], " "), &user, &system)
			seconds += (user + system) / 100
		}
	}
	return seconds
}

// peakMiB returns the most resident memory that the first instance has had.
func (r *rig) peakMiB() int {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", r.pids[0]))
	require.NoError(r.b, err, "measuring memory needs Linux")

	var kib int
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	_, err = fmt.Sscan(peak, &kib)
	require.NoError(r.b, err)
	return kib >> 10
}

// checkBalances requires that each payment counts once, that each confirmed one exists, and that no refused one does.
func (r *rig) checkBalances() {
	r.perByte.Store(0)
	r.await(0, "/query") // it waits for the tables
	ctx := r.b.Context()
	db, err := pgx.Connect(ctx, r.database)
	require.NoError(r.b, err)
	defer db.Close(ctx)

	var wrong, confirmed, refused int
	require.NoError(r.b, db.QueryRow(ctx, `SELECT
		(SELECT count(*) FROM accounts FULL JOIN (SELECT account, count(*) AS n FROM payments GROUP BY account) p ON account = id WHERE balance IS DISTINCT FROM n),
		(SELECT count(*) FROM payments WHERE id = ANY($1)),
		(SELECT count(*) FROM payments WHERE id = ANY($2))`, r.confirmed, r.refused).Scan(&wrong, &confirmed, &refused))
	require.Zero(r.b, wrong, "wrong balances")
	require.Equal(r.b, len(r.confirmed), confirmed, "confirmed payments")
	require.Zero(r.b, refused, "refused payments that were done")
}
