package e2e

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/test/dbtest"
)

var seatsBooked atomic.Int64

// bookNewSeat books a seat that nobody has.
func bookNewSeat(b *testing.B, i *instance) error {
	seat := strconv.FormatInt(seatsBooked.Add(1), 10)
	got := final(b.Context(), b, []*instance{i}, "POST", "/bookings", seat, fmt.Sprintf(`{"Seat":%q,"Customer":1}`, seat))
	if got.status != http.StatusOK {
		return fmt.Errorf("seat %s: %v", seat, got)
	}
	return nil
}

func timeBooking(b *testing.B, i *instance) time.Duration {
	began := time.Now()
	require.NoError(b, bookNewSeat(b, i))
	return time.Since(began)
}

// bookFor lets 64 callers book seats for a while, and returns their rate.
func bookFor(b *testing.B, i *instance, d time.Duration) float64 {
	const callers = 64
	http.DefaultTransport.(*http.Transport).MaxIdleConnsPerHost = callers
	began, before := time.Now(), seatsBooked.Load()
	var calling errgroup.Group
	for range callers {
		calling.Go(func() (err error) {
			for err == nil && time.Since(began) < d {
				err = bookNewSeat(b, i)
			}
			return err
		})
	}
	require.NoError(b, calling.Wait())
	return float64(seatsBooked.Load()-before) / time.Since(began).Seconds()
}

func reportPercentiles(b *testing.B, times []time.Duration) {
	slices.Sort(times)
	for _, percent := range []int{50, 99} {
		b.ReportMetric(times[len(times)*percent/100].Seconds()*1000, fmt.Sprintf("p%d-ms", percent))
	}
}

// postgresCPU returns the processor time of a server's living and ended processes.
func postgresCPU(b *testing.B, server *dbtest.Server) (total time.Duration) {
	fields := func(file string) []string {
		text, _ := os.ReadFile(file) // a backend may just have ended
		return strings.Fields(string(text))
	}
	add := func(numbers []string, unit time.Duration) {
		for _, number := range numbers {
			n, err := strconv.ParseInt(number, 10, 64)
			require.NoError(b, err)
			total += time.Duration(n) * unit
		}
	}
	pid := fields(filepath.Join(server.Folder(), "data", "postmaster.pid"))[0]
	add(fields("/proc/" + pid + "/stat")[13:17], 10*time.Millisecond)
	for _, child := range fields("/proc/" + pid + "/task/" + pid + "/children") {
		stat := fields("/proc/" + child + "/schedstat")
		add(stat[:min(1, len(stat))], time.Nanosecond)
	}
	return total
}

// BenchmarkPostgresIdle measures what ten idle instances cost the database that has their log and their tables. Then one
// caller books on instances that own nothing, with pauses in which the relay slows down.
func BenchmarkPostgresIdle(b *testing.B) {
	for _, partitions := range []string{"partitions=1", "partitions=16"} {
		b.Run(partitions, func(b *testing.B) {
			server := dbtest.PostgreSQL(b)
			address := server.NewDatabase(b) + "&" + partitions
			var instances []*instance
			for range 10 {
				i := seatsOn(b, address, address)
				timeBooking(b, i)
				instances = append(instances, i)
			}
			<-time.After(10 * time.Second)
			const idle = 20 * time.Second
			before := postgresCPU(b, server)
			<-time.After(idle)
			cost := postgresCPU(b, server) - before
			var times []time.Duration
			for b.Loop() {
				<-time.After(80*time.Millisecond + rand.N(40*time.Millisecond))
				times = append(times, timeBooking(b, instances[1+len(times)%9]))
			}
			b.ReportMetric(100*cost.Seconds()/idle.Seconds(), "%-of-a-core")
			reportPercentiles(b, times)
		})
	}
}

// BenchmarkPostgresPause times a booking just after the owner got a signal. The log is longer than what a new owner reads.
func BenchmarkPostgresPause(b *testing.B) {
	address := dbtest.PostgreSQL(b).NewDatabase(b)
	owner := seatsOn(b, address, address)
	for before := seatsBooked.Load(); seatsBooked.Load()-before < 140_000; {
		bookFor(b, owner, time.Second)
	}
	for name, signal := range map[string]syscall.Signal{"killed": syscall.SIGKILL, "frozen": syscall.SIGSTOP, "stopped": syscall.SIGTERM} {
		var longest time.Duration
		for range 5 {
			next := seatsOn(b, address, address)
			timeBooking(b, next)
			require.NoError(b, owner.process.Signal(signal))
			for began := time.Now(); time.Since(began) < time.Second || signal == syscall.SIGTERM && owner.process.Alive(); {
				longest = max(longest, timeBooking(b, next))
			}
			owner.process.kill()
			owner = next
		}
		b.ReportMetric(longest.Seconds(), name+"-s")
	}
}

// BenchmarkPostgresSnapshot books through the relay at full speed, while a snapshot as of pg_dump is held for -benchtime.
// It compares the rate at the end with that of another database of the same server, in turns.
func BenchmarkPostgresSnapshot(b *testing.B) {
	server := dbtest.PostgreSQL(b)
	relayed := func(address string) *instance {
		seatsOn(b, address, address)
		return seatsOn(b, address, address)
	}
	address := server.NewDatabase(b)
	dumped := relayed(address)
	dump, err := pgx.Connect(b.Context(), address)
	require.NoError(b, err)
	defer dump.Close(b.Context())
	_, err = dump.Exec(b.Context(), "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
	require.NoError(b, err)
	for began := time.Now(); b.Loop(); {
		b.Logf("%.0f/s until %s", bookFor(b, dumped, 10*time.Second), time.Since(began).Round(time.Second))
	}
	fresh := relayed(server.NewDatabase(b))
	var with, without float64
	for range 3 {
		with += bookFor(b, dumped, 3*time.Second)
		without += bookFor(b, fresh, 3*time.Second)
	}
	b.ReportMetric(with/without, "of-the-rate")
}
