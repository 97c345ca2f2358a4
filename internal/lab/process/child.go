// Package process starts, signals and waits for processes on this machine, and finds free ports
// for them. The tests, the benchmarks and waltz torture use it.
//
// It compiles on every system. Signals other than SIGKILL need Unix, and whatever looks at a
// process's threads or children needs Linux.
package process

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"

	"github.com/waltz-log/waltz/internal/base/parallel"
)

// Options say how a command is started.
type Options struct {
	// Log names a file to which stderr is appended, and stdout unless Line is set.
	Log string

	// Line is called with each line of stdout, from one goroutine. The child counts as ended only
	// when the last call has returned.
	Line func(string)

	// Detach gives the child a session of its own, so that Ctrl-C at the terminal does not reach it.
	Detach bool

	// Orphan is the signal that Linux sends to the child when this process ends. With 0, the child
	// lives on.
	Orphan syscall.Signal

	// Thread prepares the thread that starts the child, for what a child inherits from it, such as a
	// seccomp filter. Nothing else runs on that thread afterwards.
	Thread func() error
}

// Child is one run of a command. Its methods may be called concurrently.
type Child struct {
	cmd   *exec.Cmd
	ended chan struct{}
	err   error // read it only after ended is closed
}

// Start starts a command. A goroutine waits for it, and ends with it.
func Start(cmd *exec.Cmd, o Options) (*Child, error) {
	if o.Log != "" {
		log, err := os.OpenFile(o.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
		if err != nil {
			return nil, err
		}
		defer log.Close()
		cmd.Stderr = log
		if o.Line == nil {
			cmd.Stdout = log
		}
	}
	var stdout io.Reader
	if o.Line != nil {
		var err error
		if stdout, err = cmd.StdoutPipe(); err != nil {
			return nil, err
		}
	}
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = new(syscall.SysProcAttr)
	}
	if o.Detach {
		detach(cmd.SysProcAttr)
	}
	c, started := &Child{cmd: cmd, ended: make(chan struct{})}, make(chan error)
	go func() {
		defer close(c.ended)
		if o.Orphan != 0 {
			// The kernel sends the signal when this thread ends, so no other goroutine may end it.
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			orphan(cmd.SysProcAttr, o.Orphan)
		}
		var err error
		if o.Thread != nil {
			runtime.LockOSThread() // never unlocked, so the thread ends with the goroutine
			err = o.Thread()
		}
		if err == nil {
			err = cmd.Start()
		}
		started <- err
		if err != nil {
			return
		}
		if stdout != nil {
			eachLine(stdout, o.Line)
		}
		c.err = cmd.Wait()
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	return c, nil
}

func eachLine(r io.Reader, f func(string)) {
	for in := bufio.NewReader(r); ; {
		line, err := in.ReadString('\n')
		if line != "" {
			f(strings.TrimSuffix(line, "\n"))
		}
		if err != nil {
			return
		}
	}
}

// Pid returns the child's process ID.
func (c *Child) Pid() int { return c.cmd.Process.Pid }

// Ended returns a channel that is closed when the child has ended.
func (c *Child) Ended() <-chan struct{} { return c.ended }

// Alive reports whether the child has not ended. A paused child is alive.
func (c *Child) Alive() bool { return !parallel.Closed(c.ended) }

// Wait waits until the child has ended, and returns what [exec.Cmd.Wait] returned. If ctx ends
// first, it returns the cause of that.
func (c *Child) Wait(ctx context.Context) error {
	select {
	case <-c.ended:
		return c.err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// State returns how the child has ended, or nil while it is alive.
func (c *Child) State() *os.ProcessState {
	if c.Alive() {
		return nil
	}
	return c.cmd.ProcessState
}

// Signal sends a signal. The error is [os.ErrProcessDone] if the child has ended.
func (c *Child) Signal(s syscall.Signal) error { return c.cmd.Process.Signal(s) }

// Kill ends the child with SIGKILL, and waits for that. It returns false if it had ended before.
func (c *Child) Kill() bool {
	err := c.cmd.Process.Kill()
	<-c.ended
	return err == nil
}

// Stop sends a signal and waits until the child has ended, with whatever exit code. After an
// error, the child may still be alive.
func (c *Child) Stop(ctx context.Context, s syscall.Signal) error {
	if err := c.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	if err := c.Wait(ctx); c.Alive() {
		return err
	}
	return nil
}
