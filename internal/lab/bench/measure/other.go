//go:build !linux

package measure

import (
	"os"
	"time"
)

func datasync(f *os.File) error { return f.Sync() }

// DiskFlushes works on Linux only.
func DiskFlushes(string) (int64, error) { return 0, ErrNeedsLinux }

// ProcessCPU works on Linux only.
func ProcessCPU(int) (time.Duration, error) { return 0, ErrNeedsLinux }

// FamilyCPU works on Linux only.
func FamilyCPU(int) (time.Duration, error) { return 0, ErrNeedsLinux }

// Parent works on Linux only.
func Parent(int) (int, error) { return 0, ErrNeedsLinux }

// Title works on Linux only.
func Title(int) (string, error) { return "", ErrNeedsLinux }

// PeakMemory works on Linux only.
func PeakMemory(int) (int64, error) { return 0, ErrNeedsLinux }

// Listener works on Linux only.
func Listener(string) (int, error) { return 0, ErrNeedsLinux }
