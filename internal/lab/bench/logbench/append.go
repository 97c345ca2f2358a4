package logbench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/lab/bench/measure"
	"github.com/waltz-log/waltz/waltz"
)

const lock waltz.LockName = "bench"

// Appends says what to append. The fields are the flags of waltz bench append.
type Appends struct {
	Size, Inflight, Locks int
	LockSpace             uint64
	Duration, Warmup      time.Duration
	Disk                  string
	CPUOf                 []string // name=host:port
}

// AppendFigures is what waltz bench append prints.
type AppendFigures struct {
	Transactions         int64    `json:"transactions"`
	TxPerSec             float64  `json:"tx_per_sec"`
	MBPerSec             float64  `json:"mb_per_sec"`
	Conflicts            int64    `json:"conflicts"`
	P50                  float64  `json:"p50_ms"`
	P99                  float64  `json:"p99_ms"`
	P999                 float64  `json:"p999_ms"`
	FdatasyncP50         float64  `json:"fdatasync_p50_ms"`
	FdatasyncGrowingP50  float64  `json:"fdatasync_growing_p50_ms"`
	FdatasyncsPerSec     *float64 `json:"fdatasyncs_per_sec"` // nil on other systems than Linux
	CPUMicrosPerAppended float64  `json:"cpu_us_per_tx"`

	CPUMicrosOf map[string]float64 `json:"cpu_us_per_tx_of"`
}

// Append measures appends, and the disk before and after them.
func (l Log) Append(ctx context.Context, a Appends) (f AppendFigures, err error) {
	if err := l.measureDisk(a.Disk, "before", &f); err != nil {
		return f, err
	}
	if err := l.measureLoad(ctx, a, &f); err != nil {
		return f, err
	}
	err = l.measureDisk(a.Disk, "after", &f)
	return f, err
}

// measureDisk adds half of the disk's median flush times to the figures, so that two calls give the means.
func (l Log) measureDisk(dir, when string, f *AppendFigures) error {
	fmt.Fprintf(l.Notes, "measuring the disk under %s %s the load\n", dir, when)
	filled, err := measure.Flushes(dir, measure.FlushesMeasured, true)
	if err != nil {
		return err
	}
	growing, err := measure.Flushes(dir, measure.FlushesMeasured, false)
	if err != nil {
		return err
	}
	f.FdatasyncP50 += bench.Millis(bench.Quantile(filled, 50)) / 2
	f.FdatasyncGrowingP50 += bench.Millis(bench.Quantile(growing, 50)) / 2
	return nil
}

func (l Log) measureLoad(ctx context.Context, a Appends, f *AppendFigures) error {
	seen, err := l.marks(ctx)
	if err != nil {
		return err
	}
	processes := l.server()
	for _, entry := range a.CPUOf {
		name, addr, _ := strings.Cut(entry, "=")
		if processes[name], err = measure.Listener(addr); err != nil {
			return fmt.Errorf("--cpu-of %s: %w", entry, err)
		}
	}
	load := bench.Start(ctx, a.Inflight, func() bench.Call { return l.appender(a, seen) })
	defer load.Stop()
	load.Run(a.Warmup)
	return bench.Profile(l.Profile, func() error {
		load.Reset()
		t, cpu, flushes := load.Tally(), processes.MeterCPU(), l.meterFlushes(a.Disk)
		stop := l.Progress(func() string {
			return fmt.Sprintf("%s of %s: %.0f transactions a second", time.Since(t.Began).Round(time.Second), a.Duration, t.PerSec())
		})
		load.Run(a.Duration)
		f.Transactions, f.Conflicts, f.TxPerSec = t.Done.Load(), t.Refused.Load(), t.PerSec()
		f.CPUMicrosOf = cpu(f.Transactions)
		stop()
		if err := load.Err(); err != nil {
			return err
		}
		f.FdatasyncsPerSec = flushes()
		load.Stop()
		f.MBPerSec = f.TxPerSec * float64(a.Size) / 1e6
		f.CPUMicrosPerAppended = f.CPUMicrosOf["client"] + f.CPUMicrosOf["server"]
		f.P50, f.P99, f.P999 = bench.Millis(t.Quantile(50)), bench.Millis(t.Quantile(99)), bench.Millis(t.Quantile(99.9))
		return nil
	})
}

// meterFlushes starts to count the flushes of the disk under a folder.
func (l Log) meterFlushes(dir string) (perSec func() *float64) {
	began := time.Now()
	before, noCounter := measure.DiskFlushes(dir)
	return func() *float64 {
		after, err := measure.DiskFlushes(dir)
		switch err := cmp.Or(noCounter, err); {
		case errors.Is(err, measure.ErrNeedsLinux):
			fmt.Fprintln(l.Notes, "fdatasyncs_per_sec has no value:", err)
			return nil
		case err != nil: // on Linux, scripts rely on a number
			fmt.Fprintln(l.Notes, "fdatasyncs_per_sec can't be measured and is shown as 0:", err)
			return new(0.0)
		}
		return new(float64(after-before) / time.Since(began).Seconds())
	}
}

// appender returns the call of one worker. seen has the highest ID that is known to be committed, by partition.
func (l Log) appender(a Appends, seen []atomic.Int64) bench.Call {
	tx := waltz.Transaction{Data: make([]byte, a.Size), Locks: make([]waltz.Lock, a.Locks)}
	if a.Locks > 0 && a.Locks < l.Client.Limits().LocksMax {
		tx.Locks = append(tx.Locks, waltz.LockName(txn.BookkeepingLock).ID(0).Append())
	}
	for i := range tx.Data {
		tx.Data[i] = byte(rand.Uint32())
	}
	return func(ctx context.Context) error {
		p := rand.IntN(l.Partitions)
		for i := range a.Locks {
			tx.Locks[i] = waltz.Lock{LockID: lock.ID(rand.Uint64N(a.LockSpace)), Mode: waltz.LockWrite}
		}
		tx.Unseen = waltz.ID(seen[p].Load()) + 1
		id, err := l.Client.Append(ctx, waltz.Partition(p), tx)
		if conflict, is := errors.AsType[*waltz.LockConflictError](err); is {
			id, err = conflict.TransactionID, bench.ErrRefused
		} else if err != nil {
			return err
		}
		bench.Raise(&seen[p], int64(id))
		return err
	}
}
