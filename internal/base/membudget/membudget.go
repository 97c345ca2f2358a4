// Package membudget fits the default sizes of caches and queues to the memory that the process may use.
package membudget

import (
	"math"
	"os"
	"runtime/debug"
	"sync"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

const (
	// fixedBytes is what a service needs without any cache.
	fixedBytes = 128 << 20
	// ampleBytes is what it needs with all defaults, and with room for the heap to double.
	ampleBytes = 1 << 30
	// shareMin keeps caches and batches useful under any limit.
	shareMin = 1.0 / 32

	noLimit = math.MaxInt64
)

// Fit returns a default size, lowered if GOMEMLIMIT or the container's limit is too small for the defaults.
func Fit(size int) int {
	limit := min(debug.SetMemoryLimit(-1), containerLimit())
	share := float64(limit-fixedBytes) / (ampleBytes - fixedBytes)

	return int(float64(size) * min(max(share, shareMin), 1))
}

// BacklogFactor returns how many times as large as usual the batches of a rebuild may be in each of some partitions.
func BacklogFactor(partitions int) int { return 1 + Fit(4)/partitions }

// Requests returns the memory for waiting and running requests: half of the limit, or 512 MiB if none is known.
func Requests() int {
	limit := min(debug.SetMemoryLimit(-1), containerLimit())
	if limit == noLimit {
		return ampleBytes / 2
	}
	return int(min(max(limit, fixedBytes)/2, math.MaxInt))
}

// Keys returns the memory for a server's recent idempotency keys: a quarter of the limit, or 1 GiB if none is known.
func Keys() int64 {
	limit := min(debug.SetMemoryLimit(-1), containerLimit())
	if limit == noLimit {
		return ampleBytes
	}
	return limit / 4
}

// LimitHeap tells the garbage collector of the container's limit, unless the operator or the program has chosen
// a limit. A fifth is left for what the collector does not count, such as the executable and SQLite.
func LimitHeap() {
	chosen := os.Getenv("GOMEMLIMIT") != "" || debug.SetMemoryLimit(-1) != noLimit
	if limit := containerLimit(); !chosen && limit != noLimit {
		debug.SetMemoryLimit(limit - limit/5)
	}
}

// containerLimit reads several files, so it does that once.
var containerLimit = sync.OnceValue(readContainerLimit)

func readContainerLimit() int64 {
	limit, err := memlimit.FromCgroup()
	if err != nil { // there is no cgroup, or no limit that the process can read
		return noLimit
	}

	return int64(min(limit, noLimit))
}
