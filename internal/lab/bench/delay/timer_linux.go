package delay

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Timer lets one goroutine sleep for short times. On Linux, [time.Sleep] may wake a millisecond
// late, so Timer uses a timerfd if it can get one.
type Timer struct {
	fd   int
	file *os.File
}

// NewTimer returns a timer, which must be closed.
func NewTimer() Timer {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return Timer{fd: -1}
	}
	return Timer{fd, os.NewFile(uintptr(fd), "timer")}
}

// SleepUntil returns when a time has come.
func (t Timer) SleepUntil(due time.Time) {
	left := time.Until(due).Nanoseconds()
	if left > 0 && unix.TimerfdSettime(t.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(left)}, nil) == nil {
		var expirations [8]byte
		_, _ = t.file.Read(expirations[:])
	}
	time.Sleep(time.Until(due)) // returns at once, unless the timerfd has failed
}

// Close releases the timer.
func (t Timer) Close() { t.file.Close() }
