package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"
)

const (
	cardHolder = 301
	heldMinor  = 80_00
	paidMinor  = 65_00
)

func (d *demo) payByCard(ctx context.Context) error {
	d.chapter("A hold and a reversal", `
A hold reserves money until it is captured, is released, or expires. A reversal books the opposite of
an entry. Both ledgers are asked for each at once, with different idempotency keys.`)

	payer, shop, err := d.ledgers[0].openRacers(ctx, cardHolder)
	if err != nil {
		return err
	}
	d.say("Account %d has %s, and two callers race for a hold of %s.", payer, money(stakeMinor), money(heldMinor))
	expiry := time.Now().Add(time.Hour).Format(time.RFC3339)
	var held struct{ Hold struct{ ID string } }
	order := fmt.Sprintf(`{"from":%d,"to":%d,"amount_minor":%d,"expires_at":%q}`, payer, shop, heldMinor, expiry)
	if err := d.askBoth(ctx, "/v1/holds", order, "insufficient-balance", &held); err != nil {
		return err
	}

	path := fmt.Sprintf("/v1/accounts/%d/holds/%s/capture", payer, held.Hold.ID)
	captured, err := d.ledgers[1].send(ctx, http.MethodPost, path, "capture", fmt.Sprintf(`{"amount_minor":%d}`, paidMinor))
	if err != nil {
		return err
	}
	var paid struct{ Transfer string }
	if captured.status != http.StatusCreated || json.Unmarshal([]byte(captured.body), &paid) != nil {
		return fmt.Errorf("capture the hold: %v", captured)
	}

	d.say("Account %d captures %s of it, as entry %s. Two callers race to reverse that.", shop, money(paidMinor), paid.Transfer)
	if err := d.askBoth(ctx, "/v1/entries/"+paid.Transfer+"/reversal", `{"memo":"refund"}`, "already-reversed", new(struct{})); err != nil {
		return err
	}
	return d.requireBalance(ctx, payer, stakeMinor)
}

// askBoth posts a request to both ledgers at once. One must commit it, and its answer is decoded. The other must refuse it.
func (d *demo) askBoth(ctx context.Context, path, body, refusal string, committed any) error {
	var answers [2]answer
	var errs [2]error
	var running sync.WaitGroup
	for i, l := range d.ledgers {
		running.Go(func() { answers[i], errs[i] = l.send(ctx, http.MethodPost, path, fmt.Sprint("caller-", i), body) })
	}
	running.Wait()
	if err := errors.Join(errs[:]...); err != nil {
		return err
	}

	for i, winner := range answers {
		if loser := answers[1-i]; winner.status == http.StatusCreated && strings.Contains(loser.body, refusal) {
			d.say("  The %s answers %s.", d.ledgers[i].name, winner.statusLine())
			d.say("  The %s answers %s: %s.", d.ledgers[1-i].name, loser.statusLine(), refusal)
			return json.Unmarshal([]byte(winner.body), committed)
		}
	}
	return fmt.Errorf("want one success and one refusal, but the ledgers have answered %v and %v", answers[0], answers[1])
}
