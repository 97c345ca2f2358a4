package main

import (
	"context"
	"fmt"
	"net/http"
	"strings"
)

const (
	carelessPayer = 201
	firstUnknown  = 901 // no account has this number, or a higher one
)

func (d *demo) returnTransfer(ctx context.Context) error {
	d.chapter("A transfer comes back", `
A transaction belongs to one partition, so a transfer to another partition takes a debit, and then a
credit. If the receiver does not exist, its partition records a refusal, and the money is returned.`)

	l := d.ledgers[0]
	if _, err := l.openAccount(ctx, carelessPayer, stakeMinor); err != nil {
		return err
	}
	payee, err := l.payUnknownAccount(ctx)
	if err != nil {
		return err
	}
	d.say("Account %d has paid all of its %s to account %d, which does not exist.", carelessPayer, money(stakeMinor), payee)
	return d.requireBalance(ctx, carelessPayer, stakeMinor)
}

// requireBalance checks that an account has got its money back, in both databases.
func (d *demo) requireBalance(ctx context.Context, account int, minor int64) error {
	if _, err := d.settle(ctx); err != nil {
		return err
	}
	for _, l := range d.ledgers {
		balance, err := l.db.balance(ctx, account)
		if err != nil {
			return err
		}
		if balance != minor {
			return fmt.Errorf("account %d has %s in the %s", account, money(balance), l.name)
		}
	}

	d.say("Account %d has %s again, in both databases.", account, money(minor))
	return nil
}

// payUnknownAccount returns the first unknown account to which the ledger accepts a transfer. That one is in another
// partition, because a ledger declines at once if the receiver is missing from the payer's own.
func (l *ledger) payUnknownAccount(ctx context.Context) (payee int, _ error) {
	for payee = firstUnknown; ; payee++ {
		a, err := l.attempt(ctx, fmt.Sprint("unknown-", payee), carelessPayer, payee)
		if err != nil || a.answer.status == http.StatusAccepted {
			return payee, err
		}
		if !strings.Contains(a.answer.body, "no-such-account") {
			return 0, fmt.Errorf("transfer to the unknown account %d: %v", payee, a.answer)
		}
	}
}
