package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/waltz-log/waltz/examples/ledger/ledger"
)

// payByCard lets two callers race for a hold, captures it, and lets them race for its reversal. It returns what has happened.
func (w *workload) payByCard(ctx context.Context) (story []string, _ error) {
	customer := w.base + accounts + 1
	shop := customer + 1
	for !w.together(customer, shop) {
		shop++
	}
	euros := ledger.Terms{Currency: "EUR"}
	_, err1 := w.OpenAccount(ctx, customer, ledger.Opening{Terms: euros, DepositMinor: 100_00})
	_, err2 := w.OpenAccount(ctx, shop, ledger.Opening{Terms: euros})
	if err := cmp.Or(err1, err2); err != nil {
		return nil, err
	}

	wanted := ledger.Reservation{From: customer, To: shop, AmountMinor: 80_00, ExpiresAt: time.Now().Add(time.Hour)}
	held, refusal, err := race(ledger.ErrFunds, func(caller int) (ledger.Receipt, error) {
		return w.PlaceHold(ctx, fmt.Sprint("demo-", customer, "-", caller), wanted)
	})
	if err != nil {
		return nil, err
	}
	story = append(story,
		fmt.Sprintf("Account %d has 100.00 EUR, and two callers race for a hold of 80.00.", customer),
		fmt.Sprintf("  One gets it, as entry %s. The other is told: %s.", held.Position, refusal))

	paid, err := w.CaptureHold(ctx, fmt.Sprint("demo-", customer), customer, held.Entry.Hold.ID, ledger.Capture{AmountMinor: 65_00, Memo: "Crème brûlée"})
	if err != nil {
		return nil, err
	}
	reversed, refusal, err := race(ledger.ErrReversed, func(caller int) (ledger.Receipt, error) {
		return w.Reverse(ctx, fmt.Sprint("demo-", customer, "-", caller), paid.Position, ledger.Note{Memo: "返金"})
	})
	return append(story,
		fmt.Sprintf("The shop captures 65.00 of it, as entry %s. Then two callers race to reverse that.", paid.Position),
		fmt.Sprintf("  One does, as entry %s. The other is told: %s.", reversed.Position, refusal)), err
}

// race makes two calls at once. One must succeed, and the other must get the refusal.
func race(refusal ledger.Refusal, call func(caller int) (ledger.Receipt, error)) (winner ledger.Receipt, told string, _ error) {
	var receipts [2]ledger.Receipt
	var errs [2]error
	var callers sync.WaitGroup
	for i := range 2 {
		callers.Go(func() { receipts[i], errs[i] = call(i) })
	}
	callers.Wait()
	for i := range 2 {
		if errs[i] == nil && errors.Is(errs[1-i], refusal) {
			return receipts[i], refusal.Text, nil
		}
	}
	return winner, "", errors.Join(errors.New("a race has not ended with one winner and one refusal"), errs[0], errs[1])
}
