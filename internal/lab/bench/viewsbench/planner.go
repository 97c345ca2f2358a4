package viewsbench

import (
	"context"
	"errors"
	"fmt"
	"net/url"

	"github.com/waltz-log/waltz/migrations"
)

// Planner names the settings of PostgreSQL's planner on a sink's connections. It is empty for other databases.
type Planner string

// The settings.
const (
	AsGiven     Planner = "as_given"     // those of the server and the address
	NestedLoops Planner = "nested_loops" // no other joins, no JIT and no parallel plans
)

// in returns an address with the settings.
func (p Planner) in(address string) (string, error) {
	if p != NestedLoops {
		return address, nil
	}
	u, err := url.Parse(address)
	if err != nil {
		return "", errors.New("the address of the database is malformed") // without the address, which may have a password
	}
	q := u.Query()
	for _, setting := range []string{"enable_hashjoin", "enable_mergejoin", "jit"} {
		q.Set(setting, "off")
	}
	q.Set("max_parallel_workers_per_gather", "0")
	u.RawQuery = q.Encode()
	return u.String(), nil
}

// choosePlanners runs a round with each of the settings, and gives each rival those with which it was faster.
// A materialized view only warms up: its users change no settings, so it must get its plans by itself.
func (c *comparison) choosePlanners(ctx context.Context) error {
	if c.dialect != migrations.Postgres {
		return nil
	}
	batches := min(c.Batches, asideBatches)
	fastest := map[Mode]float64{}
	for _, planner := range []Planner{AsGiven, NestedLoops} {
		if err := c.appendRound(ctx, batches); err != nil {
			return err
		}
		for _, p := range c.places {
			best := p.planner
			if p.planner = planner; p.mode.materialized() {
				p.planner = AsGiven
			}
			t, err := p.turn(ctx, batches, nil)
			if err != nil {
				return fmt.Errorf("mode %s: trial with the planner %s: %w", p.mode, p.planner, err)
			}
			c.Progress(fmt.Sprintf("%s: trial with the planner %s: %.0f transactions/s", p.mode, p.planner, t.perSec))
			if t.perSec < fastest[p.mode] {
				p.planner = best
			}
			fastest[p.mode] = max(fastest[p.mode], t.perSec)
		}
	}
	return nil
}
