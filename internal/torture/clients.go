package torture

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/waltz-log/waltz/internal/torture/callers"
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
	running *exec.Cmd
	stdin   io.Closer
	ended   chan struct{} // closed when the present life has ended
	err     error         // how it ended; read it only after ended is closed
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
	text, err := json.Marshal(j)
	if err != nil {
		return err
	}
	log, err := os.OpenFile(c.log(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(c.waltz, "torture", "client", string(text))
	cmd.Stderr, cmd.SysProcAttr = log, &syscall.SysProcAttr{Setsid: true} // Ctrl-C at the terminal is not for it
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if c.stdin, err = cmd.StdinPipe(); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", c.name, err)
	}
	c.running, c.ended = cmd, make(chan struct{})
	go func() { // until start is called again, which happens only after this has ended
		defer close(c.ended)
		for in := bufio.NewScanner(stdout); in.Scan(); {
			c.committed.Add(callers.Every)
		}
		c.err = cmd.Wait()
	}()
	return nil
}

// failed returns an error if the client has ended by itself.
func (c *clientProcess) failed() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	select {
	case <-c.ended:
		return c.problem()
	default:
		return nil
	}
}

func (c *clientProcess) problem() error {
	return fmt.Errorf("%s.%d has ended by itself (%s); see %s", c.name, c.lives, c.running.ProcessState, c.log())
}

func (c *clientProcess) log() string { return filepath.Join(c.dir, c.name+".log") }

// kill ends the client with SIGKILL.
func (c *clientProcess) kill() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.running.Process.Signal(syscall.SIGKILL); err != nil {
		<-c.ended
		return c.problem()
	}
	<-c.ended
	return nil
}

// finish waits until the client ends by itself. If it appends, it is asked to end.
func (c *clientProcess) finish(ctx context.Context, ask bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if ask {
		_ = c.stdin.Close()
	}
	select {
	case <-c.ended:
		if c.err != nil {
			return fmt.Errorf("%s: %w; see %s", c.name, c.err, c.log())
		}
		return nil
	case <-ctx.Done():
		_ = c.running.Process.Signal(syscall.SIGQUIT) // its log then shows what it was doing
		select {
		case <-c.ended:
		case <-time.After(time.Second):
			_ = c.running.Process.Kill()
			<-c.ended
		}
		return fmt.Errorf("%s does not end: %w; see %s", c.name, context.Cause(ctx), c.log())
	}
}

// stop ends the client whatever it does.
func (c *clientProcess) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running != nil {
		_ = c.running.Process.Kill() // it may have ended
		<-c.ended
	}
}
