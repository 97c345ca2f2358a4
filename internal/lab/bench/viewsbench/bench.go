// Package viewsbench measures what a materialized view costs a sink. It compares sinks with the same
// tables and rules, which apply the same changes from the same log: one without views, one for each of
// two materialized views, one whose view is refreshed after each batch, and one whose view pg_ivm keeps.
//
// With a million orders, the tables no longer fit into the default shared_buffers of 128 MB. Two thirds of the
// revenue view's time go into the statements that fetch the old join partners, about 1,100 pages for each batch.
// pg_ivm needs the same rows.
//
// The summary view writes three rows for a new order: the status, the ID, and the group. That takes two thirds of
// its time. In return, its cost does not grow with the size of the groups.
package viewsbench

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// Options of a benchmark. All must be set.
type Options struct {
	Client   *waltz.Client // of a log with one partition
	Database string
	Modes    []Mode
	Orders   int // in the tables at the beginning; from 1
	Batch    int // transactions in one SQL transaction; from 1
	Batches  int // that are timed in each round; from 1
	Rounds   int // the median counts; from 1
	Idle     int // transactions that are measured on the idle log; 0 leaves that out
	Progress func(string)

	// Profile is a file for a CPU profile of the timed rounds, or empty.
	Profile string
}

// asideBatches limits the batches of a round that does not count for the rates.
const asideBatches = 5

// comparison is one run of the benchmark.
type comparison struct {
	Options
	dialect migrations.Dialect
	log     applier.Log
	shop    *shop
	places  []*place
}

// Run measures. It fails if a view differs from its SELECT, and leaves nothing in the database.
func Run(ctx context.Context, o Options) (f Figures, err error) {
	if n := o.Client.Partitions(); n != 1 {
		return f, fmt.Errorf("the log has %d partitions: this benchmark needs a log with one", n)
	}
	c := &comparison{Options: o, log: applier.FromClient(o.Client), shop: newShop(o.Client, o.Orders)}
	if c.dialect, err = sqldb.DialectOf(o.Database); err != nil {
		return f, err
	}
	modes := slices.DeleteFunc(Modes(), func(m Mode) bool { return !slices.Contains(o.Modes, m) })
	var leftOut []Omission
	if slices.Contains(modes, PgIVM) {
		uninstall, lacking := c.installPgIVM(ctx)
		if lacking == nil {
			defer func() { err = errors.Join(err, uninstall()) }()
		} else {
			modes = slices.DeleteFunc(modes, func(m Mode) bool { return m == PgIVM })
			leftOut = append(leftOut, Omission{PgIVM, lacking.Error()})
			if len(modes) == 0 {
				return f, fmt.Errorf("%s can't be measured: %w", PgIVM, lacking)
			}
		}
	}
	if err := c.inPlaces(ctx, modes, c.measure); err != nil {
		return f, err
	}
	return c.figures(leftOut), nil
}

// inPlaces calls do while each of the modes has a scratch place.
func (c *comparison) inPlaces(ctx context.Context, modes []Mode, do func(context.Context) error) error {
	if len(modes) == 0 {
		return do(ctx)
	}
	return bench.WithTables(ctx, c.Database, nil, func(address string) error {
		c.places = append(c.places, &place{comparison: c, mode: modes[0], address: address})
		return c.inPlaces(ctx, modes[1:], do)
	})
}

func (c *comparison) measure(ctx context.Context) error {
	if err := c.each(ctx, fmt.Sprintf("loading %d orders", c.Orders), (*place).prepare); err != nil {
		return err
	}
	if err := c.choosePlanners(ctx); err != nil {
		return err
	}
	if err := bench.Profile(c.Profile, func() error { return c.takeTurns(ctx) }); err != nil {
		return err
	}
	if err := c.appendRound(ctx, min(c.Batches, asideBatches)); err != nil {
		return err
	}
	if err := c.each(ctx, "measuring the heap", (*place).measureHeap); err != nil {
		return err
	}
	if err := c.each(ctx, "counting the rows", (*place).checkTables); err != nil {
		return err
	}
	if err := c.measureIdle(ctx); err != nil {
		return err
	}
	return c.each(ctx, "comparing with the SELECT", (*place).checkView)
}

// each calls do for one place after the other.
func (c *comparison) each(ctx context.Context, what string, do func(*place, context.Context) error) error {
	for _, p := range c.places {
		c.Progress(fmt.Sprintf("%s: %s", p.mode, what))
		if err := do(p, ctx); err != nil {
			return fmt.Errorf("mode %s: %s: %w", p.mode, what, err)
		}
	}
	return nil
}

// appendRound appends so many batches, and one more to warm up.
func (c *comparison) appendRound(ctx context.Context, batches int) error {
	return c.shop.change(ctx, (batches+1)*c.Batch)
}

// takeTurns runs the timed rounds. The mode that begins a round first appends its changes.
func (c *comparison) takeTurns(ctx context.Context) error {
	var round string
	var appended bool
	var turns []func() error
	for _, p := range c.places {
		turns = append(turns, func() error {
			if !appended {
				if err := c.appendRound(ctx, c.Batches); err != nil {
					return err
				}
				appended = true
			}
			t, err := p.turn(ctx, c.Batches, nil)
			if err != nil {
				return fmt.Errorf("mode %s: %s: %w", p.mode, round, err)
			}
			p.turns = append(p.turns, t)
			c.Progress(fmt.Sprintf("%s: %s: %.0f transactions/s", p.mode, round, t.perSec))
			return nil
		})
	}
	return bench.Turns(c.Rounds, func(begun string) { round, appended = begun, false }, turns...)
}
