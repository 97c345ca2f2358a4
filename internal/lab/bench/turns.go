package bench

import (
	"fmt"
	"runtime"
	"runtime/metrics"
	"time"

	"github.com/waltz-log/waltz/internal/lab/bench/measure"
)

// Turns calls each of the runs once in each round. Each round begins with another one, so that
// none always finds the machine in the same state. progress is told when a round begins.
func Turns(rounds int, progress func(round string), runs ...func() error) error {
	for round := range rounds {
		progress(fmt.Sprintf("round %d of %d", round+1, rounds))
		for turn := range runs {
			if err := runs[(round+turn)%len(runs)](); err != nil {
				return err
			}
		}
	}
	return nil
}

// Speed has the best figures of several runs of the same work. Other work on the machine can make
// a run slower, but never faster.
type Speed struct {
	PerSec float64 // transactions per second
	CPU    float64 // CPU time of this process for one transaction, in microseconds
	Allocs float64 // allocations of this process for one transaction
}

// Clock starts to measure a run. stop ends it, and replaces each figure that the run has improved.
func (s *Speed) Clock(transactions int) (stop func()) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	began, cpu := time.Now(), measure.OwnCPU()
	return func() {
		took, used := time.Since(began), measure.OwnCPU()-cpu
		runtime.ReadMemStats(&after)
		n := float64(transactions)
		s.better(Speed{n / took.Seconds(), float64(used.Microseconds()) / n, float64(after.Mallocs-before.Mallocs) / n})
	}
}

func (s *Speed) better(run Speed) {
	if *s == (Speed{}) {
		*s = run
	}
	*s = Speed{max(s.PerSec, run.PerSec), min(s.CPU, run.CPU), min(s.Allocs, run.Allocs)}
}

// LiveHeap collects garbage, and returns the bytes that are left.
func LiveHeap() int64 {
	runtime.GC()
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64())
}
