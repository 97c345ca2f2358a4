package writerlock

import (
	"fmt"
	"os"
	"syscall"
)

// mountOf identifies a folder until it is unmounted, or returns "". A writer with the same result
// has ended, since the caller has the folder locked. Another result proves nothing.
func mountOf(dir string) string {
	var info syscall.Stat_t
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil || syscall.Stat(dir, &info) != nil {
		return ""
	}
	return fmt.Sprintf("%.36s/%d/%d", boot, info.Dev, info.Ino)
}
