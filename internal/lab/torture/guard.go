package torture

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
)

// guard is a process that ends the cluster if the run's own process was killed. It notices that by the
// end of its stdin.
type guard struct {
	child *process.Child
	stdin io.Closer
}

func startGuard(waltz, dir string) (*guard, error) {
	cmd := exec.Command(waltz, "torture", "guard", dir)
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	child, err := process.Start(cmd, process.Options{Detach: true})
	if err != nil {
		return nil, fmt.Errorf("start the guard: %w", err)
	}
	return &guard{child, stdin}, nil
}

// dismiss ends the guard. Call it when the cluster has stopped.
func (g *guard) dismiss() error {
	return errors.Join(g.stdin.Close(), g.child.Wait(context.Background()))
}

// Guard is the main function of the guard's process. It waits until stdin ends, and then stops the
// cluster in a folder, if it still runs.
func Guard(dir string, stdin io.Reader) error {
	if _, err := io.Copy(io.Discard, stdin); err != nil {
		return err
	}
	c, err := localcluster.Open(dir)
	if err != nil {
		return err
	}
	for _, p := range c.All() {
		err = errors.Join(err, p.Signal(process.Resume)) // a fault may have stopped it
	}
	return errors.Join(err, c.Stop())
}
