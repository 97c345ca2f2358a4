package measure

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

const tick = time.Second / 100 // USER_HZ is the same on every architecture that Go supports

// status is what the kernel says about a process.
type status struct {
	parent int
	own    time.Duration // CPU time
	reaped time.Duration // CPU time of the children that it has waited for
}

func statusOf(pid int) (s status, err error) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return s, err
	}
	// The second field is the command in parentheses. It may contain spaces.
	text := string(data)
	fields := strings.Fields(text[strings.LastIndexByte(text, ')')+1:])
	if len(fields) < 15 {
		return s, fmt.Errorf("/proc/%d/stat has %d fields", pid, len(fields))
	}
	var ticks [4]time.Duration
	for i := range ticks {
		n, err := strconv.ParseInt(fields[11+i], 10, 64)
		if err != nil {
			return s, err
		}
		ticks[i] = time.Duration(n) * tick
	}
	s.own = ticks[0] + ticks[1]
	s.reaped = ticks[2] + ticks[3]
	s.parent, err = strconv.Atoi(fields[1])
	return s, err
}

// ProcessCPU returns the CPU time that a process has used, in steps of 10 ms.
func ProcessCPU(pid int) (time.Duration, error) {
	s, err := statusOf(pid)
	return s.own, err
}

// FamilyCPU returns the CPU time of a process and its children, including those that have ended.
func FamilyCPU(pid int) (time.Duration, error) {
	for {
		before, err := statusOf(pid)
		if err != nil {
			return 0, err
		}
		children, err := childrenCPU(pid)
		if err != nil {
			return 0, err
		}
		after, err := statusOf(pid)
		if err != nil || after.reaped == before.reaped { // otherwise a child may be missing, or counted twice
			return after.own + after.reaped + children, err
		}
	}
}

func childrenCPU(parent int) (sum time.Duration, err error) {
	entries, err := os.ReadDir("/proc")
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		if s, err := statusOf(pid); err == nil && s.parent == parent {
			sum += s.own + s.reaped
		}
	}
	return sum, err
}

// Parent returns the ID of a process's parent.
func Parent(pid int) (int, error) {
	s, err := statusOf(pid)
	return s.parent, err
}

// Title returns the command line of a process, as ps shows it.
func Title(pid int) (string, error) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	return strings.ReplaceAll(string(data), "\x00", " "), err
}

// PeakMemory returns the most bytes of a running process that were ever resident.
func PeakMemory(pid int) (int64, error) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(data), "\nVmHWM:")
	var kibibytes int64
	if _, err := fmt.Sscan(rest, &kibibytes); err != nil {
		return 0, fmt.Errorf("read the peak memory of process %d: %w", pid, err)
	}
	return kibibytes << 10, nil
}
