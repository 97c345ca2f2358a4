package viewsbench

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

// measureIdle measures how soon each materialized view follows an idle log.
func (c *comparison) measureIdle(ctx context.Context) error {
	for _, p := range c.places {
		if c.Idle == 0 || !p.mode.materialized() {
			continue
		}
		c.Progress(fmt.Sprintf("%s: measuring an idle log", p.mode))
		err := sqldb.With(p.address, func(db *sql.DB) error {
			return p.opened(ctx, applier.Hooks{}, func(v sinks.View) error { return p.follow(ctx, v, db) })
		})
		if err != nil {
			return fmt.Errorf("mode %s: measuring an idle log: %w", p.mode, err)
		}
	}
	return nil
}

// follow appends orders one by one. It times each from the call of Append until the sink has committed it,
// and then makes sure that a reader sees it in the view.
func (p *place) follow(ctx context.Context, v sinks.View, reader *sql.DB) error {
	var appends []time.Duration
	var probe string
	var before, after int64
	put := func(ctx context.Context, _ int) (waltz.ID, error) {
		customer := p.shop.random.IntN(p.shop.customers)
		probe = p.mode.view().probe(customer)
		if err := reader.QueryRowContext(ctx, probe).Scan(&before); err != nil {
			return waltz.None, err
		}
		order, began := p.shop.order(customer), time.Now()
		id, err := p.Client.Append(ctx, 0, order)
		appends = append(appends, time.Since(began))
		return id, err
	}
	lags, _, err := bench.Lags(ctx, p.log, v, p.Idle, put, func(ctx context.Context) error {
		err := reader.QueryRowContext(ctx, probe).Scan(&after)
		if err == nil && after <= before {
			err = fmt.Errorf("the view does not show an order that the sink has applied: %s gave %d, and now gives %d", probe, before, after)
		}
		return err
	})
	if err != nil {
		return err
	}
	for i, took := range appends[len(appends)-len(lags):] { // without the warm-up
		p.idle = append(p.idle, took+lags[i])
	}
	return nil
}
