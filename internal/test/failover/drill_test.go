package failover

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/waltz"
)

// drill is a fleet on a pair of database servers.
type drill struct {
	pair      *dbtest.Pair
	databases []string // the bank's and the sink's
	fleet     *fleet
	load      *load
	judge     *judge
	stopLoad  func()
}

// newDrill starts the fleet. ha is race or lease.
func newDrill(t *testing.T, pair *dbtest.Pair, ha string) *drill {
	bankDB := pair.CreateDatabase(t)
	sinkDB := pair.CreateDatabase(t)
	d := &drill{pair: pair, databases: []string{bankDB, sinkDB}}
	d.fleet = startFleet(t, pair.URL(bankDB), pair.URL(sinkDB), ha)
	d.load = &load{fleet: d.fleet, acknowledged: map[string]bool{}}
	log, err := waltz.Dial(t.Context(), d.fleet.log, waltz.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, log.Close()) })
	d.judge = &judge{
		fleet: d.fleet, load: d.load, replay: newReplay(log),
		bankDB: func() string { return pair.Primary().URL(bankDB) },
		sinkDB: func() string { return pair.Primary().URL(sinkDB) },
	}
	d.work(t)
	return d
}

// run runs faults one after another, under load, and ends at the first that fails.
func (d *drill) run(t *testing.T, faults ...fault) {
	for i, f := range faults {
		if i > 0 {
			d.pair.NewStandby(t)
		}
		passed := t.Run(f.name, func(t *testing.T) {
			d.stopLoad = d.load.start(t.Context())
			defer d.stopLoad()
			d.work(t)
			f.run(t, d)
			d.status(t).TurnsGreen()
		})
		if !passed {
			return
		}
	}
}

func (d *drill) status(t *testing.T) *statustest.Status {
	return statustest.New(t, &commands, d.fleet.statusFlags...)
}

// work returns when the primary has new commits of the bank and of the sink, for each partition.
func (d *drill) work(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	_, err := d.judge.awaitApplied(ctx)
	require.NoError(t, err, "without a fault")
}

// verdict returns nil if everything continues in time and is right. It stops the load.
func (d *drill) verdict(t *testing.T) error {
	began := time.Now()
	ctx, cancel := context.WithTimeout(t.Context(), continueMax)
	defer cancel()
	if err := d.judge.awaitProgress(ctx); err != nil {
		return errors.Join(fmt.Errorf("stuck: %w", err), d.judge.checkLog(t.Context()))
	}
	took := time.Since(began)
	d.stopLoad()
	ctx, cancel = context.WithTimeout(t.Context(), continueMax)
	defer cancel()
	if err := errors.Join(d.judge.await(ctx, d.judge.checkViews), d.judge.checkLog(t.Context())); err != nil {
		return fmt.Errorf("wrong: %w", err)
	}
	t.Logf("%s: right, continued within %.1f s", t.Name(), took.Seconds())
	return nil
}
