package app

import (
	"context"
	"flag"
	"os"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/personal"
	"github.com/waltz-log/waltz/internal/base/usage"
	"github.com/waltz-log/waltz/internal/ops/resume"
)

// bindResume adds the flags of the command resume. They replace those of the program with the same names, whose
// defaults must not confirm anything.
func (c *commandLine) bindResume() {
	var own flag.FlagSet
	own.BoolVar(&c.yes, "yes", false, "for resume: "+resume.YesUsage)
	own.BoolVar(&c.acceptNewKeys, "accept-new-keys", false, "for resume: "+resume.NewKeysUsage)
	own.BoolVar(&c.keepTimersPaused, "keep-timers-paused", false, "for resume: "+resume.KeepTimersUsage)
	c.override(&own)
}

func (p *program) resume(ctx context.Context, o service.Options) error {
	if p.dbAddress == "" {
		return usage.Errorf("%w", errOwnDatabase)
	}

	c := resume.Command{
		Program: p.forCommands(), Stdin: os.Stdin, DB: p.dbAddress, Service: p.options.Name,
		Yes: p.line.yes, KeepTimersPaused: p.line.keepTimersPaused, AcceptNewKeys: p.line.acceptNewKeys,
	}
	if p.hasKeys() {
		o.Logger = p.logger // it says why the adoption takes 15 seconds
		c.Keys = &resume.Keys{
			Waiting: func(ctx context.Context) (bool, []string, error) { return personal.Waiting(ctx, o, p.events...) },
			Adopt:   func(ctx context.Context) error { return personal.Adopt(ctx, o, p.events...) },
		}
	}
	return c.Run(ctx)
}
