package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"

	"github.com/waltz-log/waltz/examples/payments/books"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

//go:embed trial.yaml
var trialFile []byte

// audit builds the sink in a database, and compares each of its balances with both services.
func (b bank) audit(ctx context.Context, client *waltz.Client, database string, out io.Writer) error {
	sink, err := sinks.Parse("trial.yaml", trialFile, sinks.Options{DB: database})
	if err != nil {
		return err
	}
	if _, err := sink.Build(ctx, client, sinks.BuildOptions{}); err != nil {
		return err
	}

	balances, err1 := sink.Rows(ctx, "balances")
	trial, err2 := sink.Rows(ctx, "trial_balance")
	if err := errors.Join(err1, err2); err != nil {
		return err
	}

	for _, row := range balances.Rows {
		name, balance := row[0].Text, row[1].Text
		inLedger, err1 := books.Accounts.Get(ctx, b.ledger, name)
		inCards, err2 := books.Accounts.Get(ctx, b.cards, name)
		if err := errors.Join(err1, err2, inLedger.Check(name)); err != nil {
			return err
		}
		if inLedger != inCards || fmt.Sprint(inLedger.Balance) != balance {
			return fmt.Errorf("%s: the ledger has %+v, cards has %+v, and the sink has %s", name, inLedger, inCards, balance)
		}
		fmt.Fprintf(out, "%s has %s in all three databases\n", name, balance)
	}

	for _, row := range trial.Rows {
		currency, debits, credits := row[0].Text, row[1].Text, row[2].Text
		if debits != credits {
			return fmt.Errorf("the debits in %s are %s, but the credits are %s", currency, debits, credits)
		}
		fmt.Fprintf(out, "the debits and the credits in %s are both %s\n", currency, debits)
	}
	return nil
}
