package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/resume"
)

type resumeFlags struct {
	service string
	yes     bool

	keepTimersPaused bool
	acceptNewKeys    bool
}

func newResume() *command {
	var flags resumeFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "resume",
		Short: "List what is held after a restore or a failover, and let it continue",
		Long:  resume.Help,
		Example: `  waltz resume --log postgres://app@restored/app --db postgres://app@restored/app
  waltz resume --log waltz://127.0.0.1:7171 --db sqlite://shop.db --service shop --yes`,
		Args: cobra.NoArgs,
	})
	logFlags(cmd)

	f := cmd.Flags()
	f.StringVar(&cmd.db, "db", "", "database of the services: sqlite://file, postgres://user:pw@host/db or mysql://user:pw@host:port/db (required if a service has reactions or personal data)")
	f.StringVar(&flags.service, "service", "", "name of the service (default: all of the database)")
	f.BoolVar(&flags.yes, "yes", false, resume.YesUsage)
	f.BoolVar(&flags.acceptNewKeys, "accept-new-keys", false, resume.NewKeysUsage)
	f.BoolVar(&flags.keepTimersPaused, "keep-timers-paused", false, resume.KeepTimersUsage)
	fromVariables(cmd, "db")
	return cmd
}

func (flags *resumeFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	if cmd.db == "" && flags.service != "" {
		return usagef("--service needs --db, or WALTZ_DB")
	}
	if cmd.db != "" {
		if err := connectDB(ctx, cmd.stderr, cmd.db); err != nil {
			return err
		}
	}

	c := resume.Command{
		DB: cmd.db, Service: flags.service, Yes: flags.yes, AcceptNewKeys: flags.acceptNewKeys, KeepTimersPaused: flags.keepTimersPaused,
		Program: cmd.program(), Stdin: cmd.stdin,
	}
	return c.Run(ctx)
}
