package torture

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/lab/torture/callers"
)

// clientProcess is an application: a process that is started again whenever it was killed. Its view
// stays. Each of its lives has a recording of its own.
type clientProcess struct {
	name, dir string
	waltz     string        // program
	job       Job           // of the next life, without name and recording
	committed *atomic.Int64 // transactions of all clients

	change sync.Mutex // held by the one who ends a life and begins the next

	mu      sync.Mutex
	lives   int
	running *process.Child // the present life
	stdin   io.Closer
	working chan struct{} // closed when the present life first reports progress
}

// start begins the next life.
func (c *clientProcess) start(toEnd bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lives++
	j := c.job
	j.Name = fmt.Sprintf("%s.%d", c.name, c.lives)
	j.Seed += uint64(c.lives) << 32
	j.Record, j.ToEnd = filepath.Join(c.dir, j.Name+".recording"), toEnd
	j.Log = ""
	text, err := json.Marshal(j)
	if err != nil {
		return err
	}
	cmd := exec.Command(c.waltz, "torture", "client", string(text))
	cmd.Env = append(cmd.Environ(), logVariable+"="+c.job.Log)
	if c.stdin, err = cmd.StdinPipe(); err != nil {
		return err
	}
	working := make(chan struct{})
	begun := sync.OnceFunc(func() { close(working) })
	progress := func(string) {
		c.committed.Add(callers.Every)
		begun()
	}
	life, err := process.Start(cmd, process.Options{Log: c.log(), Detach: true, Orphan: syscall.SIGKILL, Line: progress})
	if err != nil {
		return fmt.Errorf("start %s: %w", c.name, err)
	}
	c.running, c.working = life, working
	return nil
}

// failed returns an error if the client has ended by itself.
func (c *clientProcess) failed() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.running.Alive() {
		return c.problem()
	}
	return nil
}

func (c *clientProcess) problem() error {
	return fmt.Errorf("%s.%d has ended by itself (%s); see %s", c.name, c.lives, c.running.State(), c.log())
}

func (c *clientProcess) log() string { return filepath.Join(c.dir, c.name+".log") }

// kill ends the client with SIGKILL.
func (c *clientProcess) kill() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.running.Kill() {
		return c.problem()
	}
	return nil
}

// finish waits until the client ends by itself. If it appends, it is asked to end.
func (c *clientProcess) finish(ctx context.Context, ask bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if ask {
		select { // the last fault may have restarted it, and an interrupted start is a failure
		case <-c.working:
		case <-c.running.Ended():
		case <-ctx.Done():
		}
		_ = c.stdin.Close()
	}
	err := c.running.Wait(ctx)
	if c.running.Alive() {
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = c.running.Stop(last, syscall.SIGQUIT) // its log then shows what it was doing
		c.running.Kill()
		return fmt.Errorf("%s does not end: %w; see %s", c.name, err, c.log())
	}
	if err != nil {
		return fmt.Errorf("%s: %w, after %q; see %s", c.name, err, process.Tail(c.log(), 1), c.log())
	}
	return nil
}

// stop ends the client whatever it does.
func (c *clientProcess) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running != nil {
		c.running.Kill()
	}
}
