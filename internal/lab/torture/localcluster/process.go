package localcluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/waltz-log/waltz/internal/lab/process"
)

// Process is a process of the cluster. The folder of the cluster has its number in NAME.pid and
// its output in NAME.log. A Process is not safe for concurrent use.
type Process struct {
	Name    string   `json:"name"`
	Program string   `json:"program"` // file
	Args    []string `json:"args"`    // with the name of the command first
	Address string   `json:"address"` // host:port where it listens

	dir    string
	orphan syscall.Signal // see [process.Options]
	logged int64          // the size of the output before the last start
}

func (p *Process) file(kind string) string { return filepath.Join(p.dir, p.Name+kind) }

// Log returns the name of the file that has the process's output.
func (p *Process) Log() string { return p.file(".log") }

// Output returns what the process has written since its last start.
func (p *Process) Output() ([]byte, error) {
	all, err := os.ReadFile(p.Log())
	return all[min(int(p.logged), len(all)):], err
}

// Start starts the process. It does not wait until it is ready.
func (p *Process) Start() error {
	if pid, running := p.Pid(); running {
		return fmt.Errorf("%s is running already, as process %d", p.Name, pid)
	}
	if info, err := os.Stat(p.Log()); err == nil {
		p.logged = info.Size()
	}
	cmd := exec.Command(p.Program)
	cmd.Args, cmd.Dir = p.Args, p.dir
	child, err := process.Start(cmd, process.Options{Log: p.Log(), Detach: true, Orphan: p.orphan})
	if err != nil {
		return fmt.Errorf("start %s: %w", p.Name, err)
	}
	return os.WriteFile(p.file(".pid"), []byte(strconv.Itoa(child.Pid())+"\n"), 0o644)
}

func (p *Process) running() bool {
	_, running := p.Pid()
	return running
}

// Pid returns the number of the process, and whether it is running. The number may belong to
// somebody else by now, so the process must also work in the cluster's folder.
func (p *Process) Pid() (int, bool) {
	text, err := os.ReadFile(p.file(".pid"))
	if err != nil {
		return 0, false
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil || !process.RunsIn(pid, p.dir) {
		return 0, false
	}
	return pid, true
}

// Signal sends a signal to the process. It does nothing if the process is not running.
func (p *Process) Signal(signal syscall.Signal) error {
	pid, running := p.Pid()
	if !running {
		return nil
	}
	if err := process.Signal(pid, signal); err != nil {
		return fmt.Errorf("%s: %w", p.Name, err)
	}
	return nil
}

// stopMax is how long a process may take to stop. Then it is killed.
const stopMax = 15 * time.Second

// Stop asks the process to end, waits for that, and removes its pid file.
func (p *Process) Stop() error {
	ctx, cancel := context.WithTimeout(context.Background(), stopMax)
	defer cancel()
	err := p.end(ctx, syscall.SIGTERM)
	if errors.Is(err, context.DeadlineExceeded) {
		err = p.end(context.Background(), syscall.SIGKILL)
	}
	if err != nil {
		return err
	}
	return os.RemoveAll(p.file(".pid"))
}

// Kill ends the process with SIGKILL, and waits for that. It returns false if the process was not
// running.
func (p *Process) Kill(ctx context.Context) (bool, error) {
	return p.running(), p.end(ctx, syscall.SIGKILL)
}

// end sends a signal, and waits until the process has ended.
func (p *Process) end(ctx context.Context, signal syscall.Signal) error {
	if err := p.Signal(signal); err != nil {
		return err
	}
	return process.Until(ctx, nil, func(context.Context) error {
		if p.running() {
			return fmt.Errorf("%s does not end", p.Name)
		}
		return nil
	})
}

// Await waits until the process accepts connections. If the process ends first, the error has
// the end of its log.
func (p *Process) Await(ctx context.Context) error {
	return p.await(ctx, func(ctx context.Context, address string) error {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return err
		}
		return c.Close()
	})
}

func (p *Process) await(ctx context.Context, ping func(ctx context.Context, address string) error) error {
	if err := process.Until(ctx, p.running, func(ctx context.Context) error { return ping(ctx, p.Address) }); err != nil {
		return fmt.Errorf("%s does not answer: %w: %s", p.Name, err, p.LastWords())
	}
	return nil
}

// LastWords returns the end of the process's log.
func (p *Process) LastWords() string {
	return fmt.Sprintf("%s ends with:\n%s", p.Log(), process.Tail(p.Log(), 5))
}
