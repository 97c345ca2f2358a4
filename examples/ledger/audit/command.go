package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/applier/verify"
	"github.com/waltz-log/waltz/examples/ledger/command"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/examples/ledger/service"
)

// Command returns "ledger check".
func Command() *cobra.Command {
	var flags command.Flags
	var record bool
	var scratch string
	c := &cobra.Command{
		Use:   "check",
		Short: "Check the log's entries, and the tables against the log",
		Long: `Check that each entry balances, that none overdraws an account, and that no hold, reversal
or transfer has happened twice. Then compare all rows with the log, as far as the view has
applied it. Other processes can keep writing. Void and discarded transactions are left out.

The command names the tables that differ. With --scratch, it also replays the log there, and
names the rows. If a table differs, waltz status is bad until a check passes.`,
		Example: "  ledger check --log file:///tmp/bank/log --db sqlite:///tmp/bank/view.db",
		Args:    command.Arguments(0, "log", "db"),
		RunE: func(c *cobra.Command, _ []string) error {
			o, err := flags.Options(c)
			if err != nil {
				return err
			}
			r, err := check(c.Context(), o, verify.Options{Scratch: scratch, NoRecord: !record})
			if err != nil {
				return errors.Join(err, command.Print(c, map[string]string{"check": "failed", "reason": err.Error()}))
			}
			lines := []string{
				"check\t" + r.Check, "transactions\t" + command.Count(r.Transactions), "accounts\t" + command.Count(r.Accounts),
				"pending\t" + command.Count(r.Pending), "not applied yet\t" + command.Count(r.Behind),
			}
			return cmp.Or(command.Print(c, r, append(lines, r.Differences...)...), r.Err())
		},
	}
	flags.AddLog(c)
	c.Flags().StringVar(&scratch, "scratch", "", "an empty database of the same kind as --db, such as sqlite://file")
	c.Flags().BoolVar(&record, "record", true, "store in the database whether the view differs, for waltz status")
	command.OutputFlag(c, "table", "json")
	return c
}

func check(ctx context.Context, o service.Options, v verify.Options) (r *Report, err error) {
	db, err := o.Database.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer db.Close()
	o.MustExist, o.View.Name, o.View.Logger = true, service.ViewName, o.Logger
	log, err := service.Dial(ctx, o)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, log.Close()) }()

	dialect := o.Database.Dialect
	run := func() (differs bool, err error) {
		r, err = Run(ctx, log, db, dialect)
		return err == nil && r.viewDiffers, err
	}
	if v.NoRecord {
		_, err = run()
	} else {
		versions := ledger.Migrations(dialect).VersionTable
		err = verify.Audit{Name: "ledger", DB: db, Dialect: dialect, View: o.View, VersionTable: versions, Replays: true}.Record(ctx, run)
	}
	if err != nil || v.Scratch == "" {
		return r, err
	}

	replayed, err := o.Database.Verify(ctx, log, o.View, v)
	if err != nil {
		return nil, fmt.Errorf("--scratch: %w", err)
	}
	for _, table := range replayed.Tables {
		for _, difference := range table.Differences {
			r.requireOfView(false, "table %s: %s", table.Name, difference)
		}
	}
	return r, nil
}
