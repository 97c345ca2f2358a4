package command

import (
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/examples/ledger/service"
)

// Flags has the flags that say where the ledger is.
type Flags struct {
	Log, DB    string
	Partitions int
	onPoison   string
}

// AddDatabase adds --db.
func (f *Flags) AddDatabase(c *cobra.Command) {
	c.Flags().StringVar(&f.DB, "db", "", "the tables: sqlite://file, postgres://user:password@host:port/database or mysql://...")
}

// AddLog adds --log and --db.
func (f *Flags) AddLog(c *cobra.Command) {
	c.Flags().StringVar(&f.Log, "log", "", "the log: postgres://user@host/db, waltz://host:port,..., zk://host:port/path or file:///abs/dir")
	f.AddDatabase(c)
}

// AddService adds the flags of a command that applies the log.
func (f *Flags) AddService(c *cobra.Command) {
	f.AddLog(c)
	c.Flags().IntVar(&f.Partitions, "partitions", 0, "number of partitions of a new log, by default 1; an existing log must have this number")
	c.Flags().StringVar(&f.onPoison, "on-poison", "stop",
		"what to do with a transaction that can't be applied: stop; dead-letter keeps it for waltz dead; quarantine also keeps later ones of its accounts")
}

var policies = map[string]applier.Policy{"stop": applier.PolicyStop, "dead-letter": applier.PolicyDeadLetter, "quarantine": applier.PolicyQuarantineKey}

// Options returns the options that the flags ask for.
func (f *Flags) Options(c *cobra.Command) (o service.Options, err error) {
	var level slog.Level
	if name := c.Flag("log-level").Value.String(); level.UnmarshalText([]byte(name)) != nil {
		return o, Usagef("--log-level %q: want debug, info, warn or error", name)
	}
	policy, known := policies[f.onPoison]
	if !known && c.Flags().Changed("on-poison") {
		return o, Usagef("--on-poison %q: want stop, dead-letter or quarantine", f.onPoison)
	}
	if c.Flags().Changed("partitions") && (f.Partitions < 1 || f.Partitions > embedded.ExistingPartitionsMax) {
		return o, Usagef("--partitions %d: want 1 to %d", f.Partitions, embedded.PartitionsMax)
	}
	if o.Database, err = service.ParseDatabase(f.DB); err != nil {
		return o, Usagef("--db: %w", err)
	}

	o.Log, o.Partitions, o.View.Policy = f.Log, f.Partitions, policy
	o.Logger = slog.New(slog.NewTextHandler(c.ErrOrStderr(), &slog.HandlerOptions{Level: level}))
	o.Runner.AttemptsMax = -1
	o.View.Ignore, err = c.Root().PersistentFlags().GetStringSlice("ignore")
	return o, err
}
