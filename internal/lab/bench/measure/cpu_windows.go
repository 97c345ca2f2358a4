package measure

import (
	"time"

	"golang.org/x/sys/windows"
)

// OwnCPU returns the CPU time that this process has used.
func OwnCPU() (used time.Duration) {
	var created, exited, kernel, user windows.Filetime
	_ = windows.GetProcessTimes(windows.CurrentProcess(), &created, &exited, &kernel, &user) // a process may always ask about itself
	for _, t := range []windows.Filetime{kernel, user} {
		used += (time.Duration(t.HighDateTime)<<32 | time.Duration(t.LowDateTime)) * 100 * time.Nanosecond
	}
	return used
}
