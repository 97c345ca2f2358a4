//go:build unix

package callers

import "golang.org/x/sys/unix"

// Now reads the monotonic clock. All processes on the machine share it, and nobody can set it.
func Now() int64 {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts); err != nil {
		panic(err) // there is no machine without it
	}
	return ts.Nano()
}
