package app

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/applier/service"
)

// Definition has the arguments of [Main], for [MainWith].
type Definition struct {
	Options service.Options
	Routes  func(s *service.Service, mux *http.ServeMux)
	Events  []service.Event
}

// Command is a command of the program. It replaces a command of this package with the same name.
type Command struct {
	Name  string
	Usage string // one line for --help
	// Run does the work. Its context ends at SIGINT or SIGTERM. After an error, the exit code is 1.
	Run func(ctx context.Context, call *Call) error
}

// Call is one call of a [Command].
type Call struct {
	Args []string // the arguments after the command's name, without flags

	program *program
}

// Print prints a result as text, or as JSON with --output json.
func (c *Call) Print(result fmt.Stringer) error {
	p := c.program
	return p.print(result)
}

// WithService runs the service while work runs, with the addresses of the command line. That instance serves no
// HTTP and runs no reactions. Otherwise it is like any other: it changes the tables, and may take over.
func (c *Call) WithService(ctx context.Context, work func(context.Context, *service.Service) error) error {
	p := c.program
	p.options.HoldReactions = true
	if err := p.configure(); err != nil {
		return err
	}
	if err := p.checkLog(ctx); err != nil {
		return err
	}
	s, err := p.open(ctx)
	if err != nil {
		return err
	}

	// After a signal, work may still finish its last step.
	serving, stop := context.WithCancel(context.WithoutCancel(ctx))
	running, ctx := errgroup.WithContext(ctx)
	running.Go(func() error { return s.Run(serving) })

	err = work(ctx, s)
	stop()
	return errors.Join(running.Wait(), err)
}
