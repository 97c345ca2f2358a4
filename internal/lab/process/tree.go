package process

import (
	"context"
	"errors"
	"fmt"
	"syscall"
)

// PauseAll pauses the child and its own children. It returns when no thread is running: a thread
// may go on for a moment after the signal, and finish a transaction.
func (c *Child) PauseAll(ctx context.Context) error {
	_, err := c.pauseAll(ctx)
	return err
}

// pauseAll pauses the child before it looks for its children, so it misses none. It returns them.
func (c *Child) pauseAll(ctx context.Context) ([]int, error) {
	if err := c.Signal(Pause); err != nil {
		return nil, fmt.Errorf("pause process %d: %w", c.Pid(), err)
	}
	if err := awaitAll(ctx, []int{c.Pid()}, still); err != nil {
		return nil, err
	}
	pids, err := children(c.Pid())
	if err != nil {
		return nil, err
	}
	if err := signalAll(pids, Pause); err != nil {
		return nil, err
	}
	return pids, awaitAll(ctx, pids, still)
}

// ResumeAll ends what PauseAll has begun.
func (c *Child) ResumeAll() error {
	if !c.Alive() {
		return nil
	}
	pids, err := children(c.Pid())
	return errors.Join(err, signalAll(append(pids, c.Pid()), Resume))
}

// KillAll kills the child and its own children at once. That is like a power failure, except that
// the operating system's cache survives. It returns when all of them have ended.
func (c *Child) KillAll(ctx context.Context) error {
	if !c.Alive() {
		return nil
	}
	pids, err := c.pauseAll(ctx)
	// The children are first. Without their parent, the kernel could let paused ones go on.
	err = errors.Join(err, signalAll(pids, syscall.SIGKILL))
	c.Kill()
	return errors.Join(err, awaitAll(ctx, pids, gone))
}

// signalAll signals processes one by one. A signal to a process group would not do: each child of
// PostgreSQL has a group of its own.
func signalAll(pids []int, s syscall.Signal) (err error) {
	for _, pid := range pids {
		err = errors.Join(err, Signal(pid, s))
	}
	return err
}

func awaitAll(ctx context.Context, pids []int, is func(pid int) bool) error {
	return Until(ctx, nil, func(context.Context) error {
		for _, pid := range pids {
			if !is(pid) {
				return fmt.Errorf("process %d is still running", pid)
			}
		}
		return nil
	})
}
