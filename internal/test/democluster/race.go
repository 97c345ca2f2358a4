package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
)

// The race has accounts of its own, so that the load does not change their balances.
const (
	firstRacer = 101
	stakeMinor = 100_00
)

// attempt is what one ledger has made of its transfer in a race.
type attempt struct {
	ledger     *ledger
	answer     answer
	conflicted bool // the log has refused a transaction of this ledger
}

func (a attempt) paid() bool { return a.answer.status == http.StatusCreated }

func (a attempt) overdraws() bool {
	return a.answer.status == http.StatusConflict && strings.Contains(a.answer.body, "insufficient-balance")
}

func (d *demo) raceForOverdraft(ctx context.Context) error {
	d.chapter("Two databases race for the same money", `
A transfer is a transaction context: a function that reads a balance, and proposes a transaction with
a lock on that account. Each ledger knows only its own database, so neither can stop the other one.
The log does: it refuses a transaction whose lock was taken after the balance was read.`)

	payer, payee, err := d.ledgers[0].openRacers(ctx, firstRacer)
	if err != nil {
		return err
	}

	// If one ledger is so late that it sees the other's transfer, it declines without the log's help. That
	// is right, too, but it is no race. The money then goes back in the same way, until the two collide.
	for round := 1; ; round++ {
		winner, loser, err := d.race(ctx, round, payer, payee)
		if err != nil {
			return err
		}
		if loser.conflicted {
			return d.showRace(ctx, winner, loser, payer, payee)
		}
		payer, payee = payee, payer
	}
}

// openRacers opens two accounts of one partition. A transfer between them is one transaction, so the ledgers
// have no credit to relay, which could cause a conflict, too.
func (l *ledger) openRacers(ctx context.Context, first int) (payer, payee int, _ error) {
	payer = first
	home, err := l.openAccount(ctx, payer, stakeMinor)
	if err != nil {
		return 0, 0, err
	}

	for payee = payer + 1; ; payee++ {
		partition, err := l.openAccount(ctx, payee, 0)
		if err != nil || partition == home {
			return payer, payee, err
		}
	}
}

// race asks both ledgers at once to transfer all of the payer's money. Exactly one of them must do so.
func (d *demo) race(ctx context.Context, round, payer, payee int) (winner, loser attempt, _ error) {
	if _, err := d.settle(ctx); err != nil {
		return winner, loser, err
	}

	attempts := make([]attempt, len(d.ledgers))
	errs := make([]error, len(d.ledgers))
	var running sync.WaitGroup
	for i, l := range d.ledgers {
		key := fmt.Sprintf("race-%d-%d", round, i)
		running.Go(func() { attempts[i], errs[i] = l.attempt(ctx, key, payer, payee) })
	}
	running.Wait()
	if err := errors.Join(errs...); err != nil {
		return winner, loser, err
	}

	if !attempts[0].paid() {
		slices.Reverse(attempts)
	}
	winner, loser = attempts[0], attempts[1]
	if !winner.paid() || !loser.overdraws() {
		return winner, loser, fmt.Errorf("want one transfer and one refusal of an overdraft, but the ledgers have answered %v and %v", winner.answer, loser.answer)
	}
	return winner, loser, nil
}

// attempt sends one transfer of the stake. No other request may be running.
func (l *ledger) attempt(ctx context.Context, key string, payer, payee int) (attempt, error) {
	a := attempt{ledger: l}
	before, err := l.conflicts(ctx)
	if err != nil {
		return a, err
	}

	order := fmt.Sprintf(`{"from":%d,"to":%d,"amount_minor":%d}`, payer, payee, stakeMinor)
	a.answer, err = l.send(ctx, http.MethodPost, "/v1/transfers", key, order)
	if err != nil {
		return a, err
	}

	after, err := l.conflicts(ctx)
	a.conflicted = after > before
	return a, err
}

func (d *demo) showRace(ctx context.Context, winner, loser attempt, payer, payee int) error {
	d.say("Account %d has %s. Both ledgers are asked at once to pay all of it to account %d.", payer, money(stakeMinor), payee)
	d.say("Both have read %s, and proposed their transfer to the log.", money(stakeMinor))
	d.say("  The %s came first, and answers %s.", winner.ledger.name, winner.answer.statusLine())
	d.say("  The %s got a lock conflict from the log, and ran its function again.", loser.ledger.name)
	d.say("  It answers %s: insufficient-balance.", loser.answer.statusLine())

	if _, err := d.settle(ctx); err != nil {
		return err
	}
	rows := [][]string{{"", fmt.Sprint("account ", payer), fmt.Sprint("account ", payee)}}
	for _, l := range d.ledgers {
		left, err := l.db.balance(ctx, payer)
		if err != nil {
			return err
		}
		received, err := l.db.balance(ctx, payee)
		if err != nil {
			return err
		}
		if left != 0 || received != stakeMinor {
			return fmt.Errorf("after the race, the %s has the balances %s and %s", l.name, money(left), money(received))
		}
		rows = append(rows, []string{l.name, money(left), money(received)})
	}

	d.say("The log has prevented an overdraft of %s, and both databases agree:", money(stakeMinor))
	return d.table(rows)
}

func money(minor int64) string { return fmt.Sprintf("%.2f", float64(minor)/100) }
