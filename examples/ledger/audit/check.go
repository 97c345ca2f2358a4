package audit

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/examples/ledger/command"
	"github.com/waltz-log/waltz/examples/ledger/service"
)

// Command returns "ledger check".
func Command() *cobra.Command {
	var log, db string
	var record bool
	c := &cobra.Command{
		Use:   "check",
		Short: "Check the log's books, and the view against the log",
		Long: `Check the log, and then compare the view with it. The command changes neither of them.
Other processes can keep writing to both.

In the log, all accounts must sum to zero. No account may be below zero, unless that was
allowed. The transit accounts must hold exactly the pending transfers.

Then the command applies the log to an empty SQLite database, up to the transaction that
the view has reached, and compares the two row by row. A view may be behind the log. It is
wrong if it is ahead of the log, or if it has dead letters that nobody has retried or
discarded.

Both steps leave out the transactions that waltz log void has declared void, once the view
has read that declaration. The view is wrong if it has applied one of them.

The command stores whether the view differs, unless --record=false. Then waltz status is
bad until a check passes, and it notes each later migration.

The exit code is 1 if anything is wrong, or if the check can't be finished. With --output
json, the object then has "check":"failed", and "reason" says why. "differences" lists the
first problems.`,
		Example: "  ledger check --log file:///tmp/bank/log --db sqlite:///tmp/bank/view.db",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := command.Need(c, "log", "db"); err != nil {
				return err
			}
			return check(c, log, db, record)
		},
	}
	c.Flags().StringVar(&log, "log", "", "the log: postgres://user@host/db, file:///abs/dir or waltz://host:port,... (required)")
	c.Flags().BoolVar(&record, "record", true, "store in the database whether the view differs, for waltz status")
	command.DatabaseFlag(c, &db)
	command.OutputFlag(c, "table", "json")
	return c
}

// checked is the result.
type checked struct {
	Check        string `json:"check"` // "ok" or "failed"
	Transactions int64  `json:"transactions"`
	Accounts     int64  `json:"accounts"`
	Pending      int64  `json:"pending"`
	PendingMinor int64  `json:"pending_minor"`
	Behind       int64  `json:"behind"`       // number of transactions that the view does not show yet
	DeadLetters  int    `json:"dead_letters"` // number of open dead letters
	Problems     int    `json:"problems"`
	Reason       string `json:"reason,omitempty"` // why the check failed

	Differences []string `json:"differences"` // the first problems, as text
}

// unchecked is the result of a check that could not be finished. It has no numbers.
type unchecked struct {
	Check  string `json:"check"` // "failed"
	Reason string `json:"reason"`
}

var errCheckFailed = errors.New("check failed")

func check(c *cobra.Command, log, db string, record bool) error {
	r, err := examine(c, log, db, record)
	if err != nil {
		return printUnchecked(c, err)
	}
	for _, p := range r.Problems {
		fmt.Fprintln(c.ErrOrStderr(), p)
	}
	failed := r.Err()
	return errors.Join(failed, printChecked(c, r, failed))
}

// examine opens log and view and audits them.
func examine(c *cobra.Command, log, address string, record bool) (r *Report, err error) {
	logger, err := command.Logger(c)
	if err != nil {
		return nil, err
	}
	db, err := command.Database(address)
	if err != nil {
		return nil, err
	}
	if err := db.Exists(c.Context()); errors.Is(err, os.ErrNotExist) {
		return nil, err // without a view, there is no need to open the log
	}
	client, err := service.Dial(c.Context(), service.LogOptions{Log: log, MustExist: true, Logger: logger})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, client.Close()) }()
	if !record {
		return All(c.Context(), client, db)
	}

	err = db.Record(c.Context(), func() (differs bool, err error) {
		if r, err = All(c.Context(), client, db); err != nil {
			return false, err
		}
		return r.ViewDiffers, nil
	})
	return r, err
}

// printUnchecked returns why, the reason why a check could not be finished. With --output json
// it also prints an object for scripts. For a mistake in the command line it prints nothing,
// as all commands do.
func printUnchecked(c *cobra.Command, why error) error {
	if command.IsUsage(why) || command.Output(c) != "json" {
		return why
	}
	return errors.Join(why, command.PrintJSON(c.OutOrStdout(), unchecked{"failed", why.Error()}))
}

// Err returns an error if anything is wrong.
func (r *Report) Err() error {
	if r.OK() {
		return nil
	}
	return fmt.Errorf("%w: %s", errCheckFailed, command.Counted(r.ProblemCount, "problem", "problems"))
}

func printChecked(c *cobra.Command, r *Report, failed error) error {
	result := checked{
		Check: "ok", Transactions: r.Transactions, Accounts: r.Accounts, Pending: r.Pending, PendingMinor: r.PendingMinor,
		Behind: r.Behind, DeadLetters: r.DeadLetters, Problems: r.ProblemCount, Differences: r.Problems,
	}
	if failed != nil {
		result.Check, result.Reason = "failed", failed.Error()
	}
	if command.Output(c) == "json" {
		return command.PrintJSON(c.OutOrStdout(), result)
	}
	return command.PrintFields(c.OutOrStdout(),
		[2]string{"check", result.Check},
		[2]string{"transactions", command.Count(result.Transactions)},
		[2]string{"accounts", command.Count(result.Accounts)},
		[2]string{"pending", command.Count(result.Pending)},
		[2]string{"view", r.standing()},
	)
}

// standing says how far the view is behind the log.
func (r *Report) standing() string {
	switch {
	case !r.Comparable:
		return "can't be compared with this log"
	case r.Behind == 0:
		return "shows all of the log"
	}
	return "is " + command.Counted(r.Behind, "transaction", "transactions") + " behind the log"
}
