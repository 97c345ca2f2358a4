package sim

import (
	"flag"
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

var (
	first = flag.Uint64("seed", 0, "the first seed")
	seeds = flag.Uint64("seeds", 0, "the number of seeds; default: what the size of the run says")
)

func simulate(t *testing.T, seed uint64) *world {
	w := newWorld(seed)
	synctest.Test(t, func(*testing.T) { w.run() })
	return w
}

// onOneThread saves the time that threads take to wake each other.
func onOneThread(t *testing.T) {
	was := runtime.GOMAXPROCS(1)
	t.Cleanup(func() { runtime.GOMAXPROCS(was) })
}

func TestViewStaysExactThroughFailovers(t *testing.T) {
	onOneThread(t)
	n := *seeds
	if n == 0 {
		n = testrun.Size[uint64](500, 2000, 100_000)
	}
	for seed := *first; seed < *first+n; seed++ {
		if w := simulate(t, seed); w.failed() {
			t.Fatalf("%s\nseed %d: %s\nreplay it with -seed %[2]d -seeds 1", w.transcript(), seed, w.failure)
		}
		if done := seed - *first + 1; done%10_000 == 0 {
			t.Logf("%d of %d seeds have passed", done, n)
		}
	}
}
