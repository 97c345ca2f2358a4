package process

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// Signal sends a signal to a process, which need not be a child. It does nothing if the process
// has ended.
func Signal(pid int, s syscall.Signal) error {
	if err := kill(pid, s); err != nil && !errors.Is(err, syscall.ESRCH) {
		return fmt.Errorf("send %v to process %d: %w", s, pid, err)
	}
	return nil
}

// RunsIn reports whether a process is running, with dir as its working folder. The folder tells it
// from a later process with the same ID. Without /proc, the ID alone decides.
func RunsIn(pid int, dir string) bool {
	if pid <= 0 || kill(pid, 0) != nil {
		return false
	}
	if _, err := os.Stat("/proc/self/cwd"); err != nil {
		return true
	}
	works, err := os.Stat(fmt.Sprintf("/proc/%d/cwd", pid))
	if err != nil {
		// A process that is killed loses its folder with its first thread. But it keeps its files and
		// their locks until the last one has ended, which may be waiting for a disk.
		return errors.Is(err, fs.ErrNotExist) && !gone(pid)
	}
	want, err := os.Stat(dir)
	return err == nil && os.SameFile(works, want)
}

// Paused reports whether a signal has paused a process.
func Paused(pid int) bool {
	return stat(fmt.Sprintf("/proc/%d/stat", pid)).state == "T"
}

// gone reports whether all threads of a process have ended.
func gone(pid int) bool { return stat(fmt.Sprintf("/proc/%d/stat", pid)).gone() }

// still reports whether all threads of a process are paused, or have ended.
func still(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid)) // the pattern is valid
	for _, file := range threads {
		if s := stat(file); s.state != "T" && !s.ended() {
			return false
		}
	}
	return true
}

// children returns the processes that a process has started.
func children(parent int) (pids []int, err error) {
	entries, err := os.ReadDir("/proc")
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil && stat("/proc/"+e.Name()+"/stat").parent == parent {
			pids = append(pids, pid)
		}
	}
	return pids, err
}

// status is what the stat file of a process or a thread says. It is zero if there is no such file.
type status struct {
	state           string
	parent, threads int
}

// ended reports whether the thread has ended. It is a zombie, Z, until its parent waits for it, and dead, X, during that call.
func (s status) ended() bool { return s.state == "" || s.state == "Z" || s.state == "X" }

func (s status) gone() bool { return s.ended() && s.threads <= 1 }

func stat(file string) (s status) {
	text, _ := os.ReadFile(file)
	fields := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:])) // those behind the name
	if len(fields) > 17 {
		s.state = fields[0]
		s.parent, _ = strconv.Atoi(fields[1])
		s.threads, _ = strconv.Atoi(fields[17])
	}
	return s
}
