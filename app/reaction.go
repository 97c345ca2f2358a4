package app

import (
	"context"
	"flag"
	"io"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/usage"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/ops/taskcmd"
	"github.com/waltz-log/waltz/internal/text/terminal"
	"github.com/waltz-log/waltz/waltz"
)

// bindReaction adds the flags of a command for reactions. They replace flags of the program with the same names:
// otherwise a discard could select more tasks than the operator has named.
func (c *commandLine) bindReaction(name string) {
	var own flag.FlagSet
	for _, command := range taskcmd.Commands() {
		if command.Name == name {
			c.reaction = command.Bind(&own)
		}
	}
	c.override(&own)
}

// override adds the flags of one command, which replace those with the same names.
func (c *commandLine) override(own *flag.FlagSet) {
	own.VisitAll(func(f *flag.Flag) {
		if taken := c.set.Lookup(f.Name); taken != nil {
			*taken = *f
		} else {
			c.set.Var(f.Value, f.Name, f.Usage)
		}
	})
}

func (p *program) operateReactions(ctx context.Context) error {
	if p.dbAddress == "" {
		return usage.Errorf("%w", errOwnDatabase)
	}
	for _, name := range p.line.reaction.Required {
		if !p.line.given(name) {
			return usage.Errorf("the command needs --%s: see --help", name)
		}
	}

	host := taskcmd.Host{Program: p.forCommands(), Service: p.options.Name, Given: p.line.given}
	host.Letters = func(ctx context.Context) (*servicedb.Letters, error) { return servicedb.OpenLetters(ctx, p.dbAddress) }
	return p.line.reaction.Run(ctx, host)
}

// forCommands connects a command that waltz has, too, to this program.
func (p *program) forCommands() taskcmd.Program {
	return taskcmd.Program{
		Dial: p.dial, Limit: p.limit, Progress: p.progress, Complete: p.advice.Complete,
		Stdout: escaping{p.stdout}, Stderr: escaping{p.stderr}, JSON: p.line.output == "json",
	}
}

// limit returns a context that ends after --timeout.
func (p *program) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, p.line.timeout)
}

// dial connects a command to the log.
func (p *program) dial(ctx context.Context) (*waltz.Client, error) {
	ctx, cancel := p.limit(ctx)
	defer cancel()
	return waltz.Dial(ctx, withoutStoredSettings(p.options.Log), waltz.Options{Schemes: p.options.Schemes, Logger: p.options.Logger})
}

// progress logs the last line given to show every five seconds, so quick work logs nothing.
func (p *program) progress(ctx context.Context, first string) (show func(string), stop func()) {
	var last atomic.Pointer[string]
	last.Store(&first)
	stop = parallel.Start(ctx, func(ctx context.Context) {
		for retry.Sleep(ctx, 5*time.Second) == nil {
			p.logger.Info(*last.Load())
		}
	})
	return func(line string) { last.Store(&line) }, stop
}

// escaping keeps the errors and subjects of tasks from controlling a terminal.
type escaping struct{ raw io.Writer }

func (e escaping) Write(b []byte) (int, error) {
	_, err := e.raw.Write(terminal.Escape(b))
	return len(b), err
}
