package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/examples/shop/stock"
)

// payer charges or refunds an order, once for each key.
type payer func(ctx context.Context, action, key string, r stock.Reserved) error

// events returns the kinds and the reactions. hold is how long an order may stay unpaid.
func events(pay payer, hold time.Duration) []service.Event {
	// An effect: it calls the provider until that has answered.
	charge := service.Effect("charge", func(ctx context.Context, key string, r stock.Reserved) (any, error) {
		return charged(r), pay(ctx, "charge", key, r)
	})

	// A timer: it decides when the time is up.
	release := service.Then("release", hold, func(d *service.Decision, r stock.Reserved) error {
		o, err := orders.Read(d, orderKey{r.Item, r.Order})
		if err != nil {
			return err
		} else if o.Charged {
			return service.Unchanged()
		}
		return d.Put(stock.Released(r))
	})

	// A follow-up: it decides at once. A slow provider may have charged for pieces that are released.
	check := service.Then("check", 0, func(d *service.Decision, c charged) error {
		o, err := orders.Read(d, orderKey{c.Item, c.Order})
		if err != nil {
			return err
		} else if !o.Released {
			return service.Unchanged()
		}
		return d.Put(refundDue(c))
	})

	refund := service.Effect("refund", func(ctx context.Context, key string, r refundDue) (any, error) {
		return refunded(r), pay(ctx, "refund", key, stock.Reserved(r))
	})

	soon := service.ReactionOptions{BackoffMin: 100 * time.Millisecond} // a customer waits
	return slices.Concat(kinds, []service.Event{charge.With(soon), release, check, refund.With(soon)})
}

const centsPerPiece = 500

// provider returns the payer that calls the program in ../provider.
func provider(url string) payer {
	return func(ctx context.Context, action, key string, r stock.Reserved) error {
		body := fmt.Sprintf(`{"Order":"%d/%d","Cents":%d}`, r.Item, r.Order, r.Pieces*centsPerPiece)
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, url+"/"+action, strings.NewReader(body))
		if err != nil {
			return err
		}
		req.Header.Set("Idempotency-Key", key)
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer func() { _ = res.Body.Close() }()
		switch res.StatusCode {
		case http.StatusOK:
			return nil
		case http.StatusPaymentRequired: // asking again would not help
			return service.Decline(errors.New("the provider refuses the payment"))
		}
		return fmt.Errorf("the provider answers %s", res.Status)
	}
}
