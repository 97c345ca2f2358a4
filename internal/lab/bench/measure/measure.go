// Package measure measures the machine under a benchmark: how long the disk takes to
// flush, how often it flushed, and how much CPU time a process used. The number of flushes
// and everything about other processes need Linux.
package measure

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

const (
	blockBytes = 4 << 10
	// FlushesMeasured is the number of flushes for one median.
	FlushesMeasured = 2000
)

// ErrNeedsLinux is the error of a meter that this system does not have.
var ErrNeedsLinux = errors.New("this measurement needs Linux")

// Flushes returns how long the disk under dir takes to write and flush n blocks of 4 KiB,
// one after the other. It writes them to a new file, and removes the file afterwards. If
// zeroFilled is set, the file has all its blocks before the first write. Otherwise it
// grows with each write.
func Flushes(dir string, n int, zeroFilled bool) (times []time.Duration, err error) {
	f, err := os.CreateTemp(dir, "waltz-bench-*.tmp")
	if err != nil {
		return nil, fmt.Errorf("measure flushes: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	if zeroFilled {
		if err := fillZero(f, n*blockBytes); err != nil {
			return nil, fmt.Errorf("measure flushes: zero-fill: %w", err)
		}
	}
	block := make([]byte, blockBytes)
	for i := range block {
		block[i] = byte(i*7 + 1)
	}
	for i := range n {
		start := time.Now()
		if _, err := f.WriteAt(block, int64(i)*blockBytes); err != nil {
			return nil, fmt.Errorf("measure flushes: %w", err)
		}
		if err := datasync(f); err != nil {
			return nil, fmt.Errorf("measure flushes: fdatasync %s: %w", filepath.Base(f.Name()), err)
		}
		times = append(times, time.Since(start))
	}
	return times, nil
}

func fillZero(f *os.File, size int) error {
	zero := make([]byte, min(size, 1<<20))
	for off := 0; off < size; off += len(zero) {
		if _, err := f.WriteAt(zero[:min(len(zero), size-off)], int64(off)); err != nil {
			return err
		}
	}
	return f.Sync()
}
