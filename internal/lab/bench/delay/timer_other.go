//go:build !linux

package delay

import "time"

// Timer lets one goroutine sleep for short times.
type Timer struct{}

// NewTimer returns a timer, which must be closed.
func NewTimer() Timer { return Timer{} }

// SleepUntil returns when a time has come.
func (Timer) SleepUntil(due time.Time) { time.Sleep(time.Until(due)) }

// Close releases the timer.
func (Timer) Close() {}
