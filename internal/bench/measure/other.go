//go:build !linux

package measure

import (
	"errors"
	"os"
	"time"
)

func datasync(f *os.File) error { return f.Sync() }

// DiskFlushes works on Linux only.
func DiskFlushes(string) (int64, error) { return 0, errors.ErrUnsupported }

// OwnCPU works on Linux only. Elsewhere it returns 0.
func OwnCPU() time.Duration { return 0 }

// ProcessCPU works on Linux only.
func ProcessCPU(int) (time.Duration, error) { return 0, errors.ErrUnsupported }

// Listener works on Linux only.
func Listener(string) (int, error) { return 0, errors.ErrUnsupported }
