package dbtest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
)

// process is one run of a server: its program, and the child processes of the program.
type process struct {
	pid   int
	ended chan struct{} // closed when the program has ended
	err   error         // how the program ended; read it only after ended is closed
}

// start starts a command. A goroutine with a thread of its own waits until the command
// has ended. The thread must live that long: when it ends, the kernel sends the signal
// orphan to the command.
func start(c *exec.Cmd, orphan syscall.Signal) (*process, error) {
	orphaned(c.SysProcAttr, orphan)
	p := &process{ended: make(chan struct{})}
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so no other goroutine can end this thread
		err := c.Start()
		if err == nil {
			p.pid = c.Process.Pid
		}
		started <- err
		if err == nil {
			p.err = c.Wait()
			close(p.ended)
		}
	}()
	return p, <-started
}

// alive reports whether the program has not ended.
func (p *process) alive() bool {
	select {
	case <-p.ended:
		return false
	default:
		return true
	}
}

// children returns the processes that the program has started. They must be signalled one
// by one: each child of PostgreSQL has a process group of its own, so a signal to the
// program's group does not reach it.
func (p *process) children() ([]int, error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	var pids []int
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		if parent(pid) == p.pid {
			pids = append(pids, pid)
		}
	}
	return pids, nil
}

// parent returns the parent of a process, or 0 if the process has ended.
func parent(pid int) int {
	fields := status(fmt.Sprintf("/proc/%d/stat", pid))
	if len(fields) < 2 {
		return 0
	}
	id, err := strconv.Atoi(fields[1])
	if err != nil {
		return 0
	}
	return id
}

// status reads the stat file of a process or a thread. It returns the fields behind the
// name: the state, the parent, and so on. If the process has ended, there are none.
func status(file string) []string {
	stat, err := os.ReadFile(file)
	if err != nil {
		return nil
	}
	return strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
}

// signalAll sends a signal to the program and then to its children. The program is first,
// so that it starts no more children. Processes that have just ended are ignored.
func (p *process) signalAll(s syscall.Signal) error {
	if !p.alive() {
		return nil
	}
	children, err := p.children()
	if err != nil {
		return err
	}
	for _, pid := range append([]int{p.pid}, children...) {
		if err := syscall.Kill(pid, s); err != nil && !errors.Is(err, syscall.ESRCH) {
			return fmt.Errorf("signal %v to process %d: %w", s, pid, err)
		}
	}
	return nil
}

// stopAll pauses the program and its children with SIGSTOP. It pauses the program before
// it looks for children, so it misses none. It returns when no thread is running: a thread
// may go on for a moment after the signal, and finish a transaction.
func (p *process) stopAll() error {
	if err := syscall.Kill(p.pid, syscall.SIGSTOP); err != nil {
		return fmt.Errorf("stop process %d: %w", p.pid, err)
	}
	if err := p.signalAll(syscall.SIGSTOP); err != nil {
		return err
	}
	children, err := p.children()
	if err != nil {
		return err
	}
	return until(p.ended, "pause a server", func(context.Context) error {
		for _, pid := range append(children, p.pid) {
			if !stopped(pid) {
				return fmt.Errorf("process %d is still running", pid)
			}
		}
		return nil
	})
}

// stopped reports whether all threads of a process are stopped, or have ended.
func stopped(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	for _, name := range threads {
		if fields := status(name); len(fields) > 0 && fields[0] != "T" && fields[0] != "Z" {
			return false
		}
	}
	return true
}

// killAll kills the program and its children at once. That is like a power failure,
// except that the operating system's cache survives. It returns when all of them have
// ended.
func (p *process) killAll() error {
	if !p.alive() {
		return nil
	}
	if err := p.stopAll(); err != nil {
		return err
	}
	children, err := p.children()
	if err != nil {
		return err
	}
	if err := p.signalAll(syscall.SIGKILL); err != nil {
		return err
	}
	<-p.ended
	return waitGone(children)
}
