package localcluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Process is a process of the cluster. It lives on when the process that started it ends. The
// folder of the cluster has its number in NAME.pid and its output in NAME.log. A Process is not
// safe for concurrent use.
type Process struct {
	Name    string   `json:"name"`
	Program string   `json:"program"` // file
	Args    []string `json:"args"`    // with the name of the command first
	Address string   `json:"address"` // host:port where it listens

	dir string
}

func (p *Process) file(kind string) string { return filepath.Join(p.dir, p.Name+kind) }

// Log returns the name of the file that has the process's output.
func (p *Process) Log() string { return p.file(".log") }

// Start starts the process. It does not wait until it is ready.
func (p *Process) Start() error {
	if pid, running := p.Pid(); running {
		return fmt.Errorf("%s is running already, as process %d", p.Name, pid)
	}
	log, err := os.OpenFile(p.Log(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(p.Program)
	cmd.Args, cmd.Dir, cmd.Stdout, cmd.Stderr = p.Args, p.dir, log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // Ctrl-C at the terminal is not for it
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", p.Name, err)
	}
	go func() { _ = cmd.Wait() }() // if it ends before this process, it must not stay as a zombie
	return os.WriteFile(p.file(".pid"), []byte(strconv.Itoa(cmd.Process.Pid)+"\n"), 0o644)
}

func (p *Process) startIfDead() error {
	if _, running := p.Pid(); running {
		return nil
	}
	return p.Start()
}

// Pid returns the number of the process, and whether it is running. The number may belong to
// somebody else by now, so the process must also work in the cluster's folder.
func (p *Process) Pid() (int, bool) {
	text, err := os.ReadFile(p.file(".pid"))
	if err != nil {
		return 0, false
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil || pid <= 0 || syscall.Kill(pid, 0) != nil {
		return 0, false
	}
	if works, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", pid)); err == nil && works != p.dir {
		return 0, false
	} else if _, procs := os.Stat("/proc/self/cwd"); err != nil && procs == nil && (!errors.Is(err, fs.ErrNotExist) || ended(pid)) {
		return 0, false
	}
	return pid, true
}

// ended reports whether all threads of a process have ended. A process that is killed loses its folder with
// its first thread. But it keeps its files and their locks until the last one has ended, which may be
// waiting for a disk.
func ended(pid int) bool {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	return err != nil || strings.Contains(string(status), "\nState:\tZ") && strings.Contains(string(status), "\nThreads:\t1\n")
}

// Signal sends a signal to the process. It does nothing if the process is not running.
func (p *Process) Signal(signal syscall.Signal) error {
	pid, running := p.Pid()
	if !running {
		return nil
	}
	if err := syscall.Kill(pid, signal); err != nil && !errors.Is(err, syscall.ESRCH) {
		return fmt.Errorf("%s: send %v to process %d: %w", p.Name, signal, pid, err)
	}
	return nil
}

const (
	// stopMax is how long a process may take to stop. Then it is killed.
	stopMax = 15 * time.Second
	poll    = 5 * time.Millisecond
)

// Stop asks the process to end, waits for that, and removes its pid file.
func (p *Process) Stop() error {
	if err := p.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	for end := time.Now().Add(stopMax); ; time.Sleep(poll) {
		if _, running := p.Pid(); !running {
			break
		}
		if time.Now().After(end) {
			if err := p.Signal(syscall.SIGKILL); err != nil {
				return err
			}
		}
	}
	if err := os.Remove(p.file(".pid")); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Kill ends the process with SIGKILL, and waits for that. It returns false if the process was not
// running.
func (p *Process) Kill(ctx context.Context) (bool, error) {
	if _, running := p.Pid(); !running {
		return false, nil
	}
	if err := p.Signal(syscall.SIGKILL); err != nil {
		return false, err
	}
	for {
		if _, running := p.Pid(); !running {
			return true, nil
		}
		select {
		case <-ctx.Done():
			return true, fmt.Errorf("%s does not end: %w", p.Name, context.Cause(ctx))
		case <-time.After(poll):
		}
	}
}

// Await waits until the process accepts connections. If the process ends first, the error has
// the end of its log.
func (p *Process) Await(ctx context.Context) error {
	for {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", p.Address)
		if err == nil {
			return c.Close()
		}
		if _, running := p.Pid(); !running {
			return fmt.Errorf("%s has ended: %s", p.Name, p.LastWords())
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s does not answer at %s: %w: %s", p.Name, p.Address, context.Cause(ctx), p.LastWords())
		case <-time.After(poll):
		}
	}
}

// LastWords returns the end of the process's log.
func (p *Process) LastWords() string {
	text, err := os.ReadFile(p.Log())
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	return fmt.Sprintf("%s ends with:\n%s", p.Log(), strings.Join(lines[max(0, len(lines)-5):], "\n"))
}
