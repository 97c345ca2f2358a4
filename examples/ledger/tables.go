package main

import (
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/examples/ledger/command"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/examples/ledger/report"
)

// These commands need only the database, and no log.

func migrateCommand() *cobra.Command {
	var flags command.Flags
	c := &cobra.Command{
		Use:     "migrate",
		Short:   "Create or update the tables, as serve and import do when they start",
		Example: "  ledger migrate --db sqlite:///tmp/bank/view.db",
		Args:    command.Arguments(0, "db"),
		RunE: func(c *cobra.Command, _ []string) error {
			o, err := flags.Options(c)
			if err != nil {
				return err
			}
			if err := o.Database.Migrate(c.Context()); err != nil {
				return err
			}
			return command.Print(c, map[string]bool{"up_to_date": true}, "the tables are up to date")
		},
	}
	flags.AddDatabase(c)
	command.OutputFlag(c, "table", "json")
	return c
}

// reading adds --db to a command, and lets it run read on those tables.
func reading(c *cobra.Command, read func(*cobra.Command, ledger.Tables, []string) error) {
	var flags command.Flags
	flags.AddDatabase(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		o, err := flags.Options(c)
		if err != nil {
			return err
		}
		db, err := o.Database.Connect(c.Context())
		if err != nil {
			return err
		}
		defer db.Close()
		return read(c, ledger.Tables{Querier: db, Dialect: o.Database.Dialect}, args)
	}
}

func balancesCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "balances",
		Short:   "Print the balances of the customers' accounts; the format csv has no currencies",
		Example: "  ledger balances --db sqlite:///tmp/bank/view.db --as-of 1993-12-31 --output table",
		Args:    command.Arguments(0, "db"),
	}
	c.Flags().String("as-of", "", "last booking date to include, such as 2026-01-31 (default: all)")
	command.OutputFlag(c, "csv", "table", "json")
	reading(c, printBalances)
	return c
}

func printBalances(c *cobra.Command, t ledger.Tables, _ []string) (err error) {
	var all []report.Balance
	day := c.Flag("as-of").Value.String()
	if !c.Flag("as-of").Changed {
		all, err = report.Balances(c.Context(), t)
	} else if _, err = time.Parse(time.DateOnly, day); err != nil {
		return command.Usagef("--as-of %q: want a date such as 2026-01-31", day)
	} else {
		all, err = report.BalancesOn(c.Context(), t, day, 1, math.MaxInt64)
	}
	if err != nil {
		return err
	}

	csv, table := []string{"account_id,transactions,balance_minor"}, []string{"account\ttransactions\tbalance"}
	for _, b := range all {
		csv = append(csv, fmt.Sprintf("%d,%d,%d", b.Account, b.Postings, b.BalanceMinor))
		table = append(table, fmt.Sprintf("%d\t%d\t%s %s", b.Account, b.Postings, command.Amount(b.BalanceMinor, b.Currency), b.Currency))
	}
	if command.Output(c) == "csv" {
		return command.Print(c, nil, csv...)
	}
	return command.Print(c, map[string]any{"balances": append([]report.Balance{}, all...), "as_of": day, "accounts": len(all)}, table...)
}

func statementCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "statement ACCOUNT",
		Short:   "Print the postings of an account by booking date, with its running balance",
		Example: "  ledger statement --db sqlite:///tmp/bank/view.db 1787",
		Args:    command.Arguments(1, "db"),
	}
	command.OutputFlag(c, "table", "json")
	reading(c, printStatement)
	return c
}

func printStatement(c *cobra.Command, t ledger.Tables, args []string) error {
	number, err := strconv.ParseInt(args[0], 10, 64)
	if err != nil {
		return command.Usagef("want the number of an account")
	}
	currency, err := t.Select(c.Context(), func(s *string) []any { return []any{s} }, `SELECT currency FROM accounts WHERE account_id = $1`, number)
	if err != nil {
		return err
	}
	if len(currency) == 0 {
		return fmt.Errorf("%w: %d", ledger.ErrNoAccount, number)
	}
	lines, err := report.Statement(c.Context(), t, ledger.Account(number), report.Whole)
	if err != nil {
		return err
	}

	table := []string{"booked on\ttype\tcounterparty\t" + currency[0] + "\tbalance\tstatus\ttransaction\tmemo"}
	for _, l := range lines {
		amount, balance := command.Amount(l.AmountMinor, currency[0]), command.Amount(l.BalanceMinor, currency[0])
		table = append(table, fmt.Sprintf("%s\t%s\t%d\t%s\t%s\t%s\t%d\t%q", l.BookedOn, l.Type, l.Counterparty, amount, balance, l.Status, l.ID, l.Memo))
	}
	return command.Print(c, map[string]any{"account_id": number, "currency": currency[0], "lines": append([]report.Line{}, lines...)}, table...)
}
