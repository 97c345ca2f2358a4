package bench

import (
	"errors"
	"fmt"
	"os"
	"runtime/pprof"
	"time"

	"github.com/waltz-log/waltz/internal/lab/bench/measure"
)

// Processes are the IDs of other processes on this machine, by name.
type Processes map[string]int

// MeterCPU starts to measure the CPU time of the processes, and that of this one as "client". The function that
// it returns gives the microseconds that each has used for one of n operations. A process that has ended is left out.
func (others Processes) MeterCPU() func(n int64) map[string]float64 {
	read := func() map[string]time.Duration {
		all := map[string]time.Duration{"client": measure.OwnCPU()}
		for name, pid := range others {
			if cpu, err := measure.ProcessCPU(pid); err == nil {
				all[name] = cpu
			}
		}
		return all
	}
	before := read()
	return func(n int64) map[string]float64 {
		each := map[string]float64{}
		for name, cpu := range read() {
			each[name] = float64((cpu - before[name]).Microseconds()) / float64(max(n, 1))
		}
		return each
	}
}

// Profile calls do, and writes a CPU profile of this process to a file, unless file is empty.
func Profile(file string, do func() error) error {
	if file == "" {
		return do()
	}
	f, err := os.Create(file)
	if err != nil {
		return fmt.Errorf("write a CPU profile: %w", err)
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		return errors.Join(fmt.Errorf("write a CPU profile: %w", err), f.Close())
	}
	err = do()
	pprof.StopCPUProfile()
	return errors.Join(err, f.Close())
}
