package fill

import (
	"context"
	"database/sql"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Evaluates reports whether a query runs without a data error.
func (f *Filler) Evaluates(ctx context.Context, query string) (bool, error) {
	tx, err := f.DB.BeginTx(ctx, &sql.TxOptions{ReadOnly: true})
	if err != nil {
		return false, err
	}
	defer func() { _ = tx.Rollback() }() // it has only read
	c := sqltable.Standard(tx)
	if err := sqltable.ExecAll(ctx, c, upkeep.Unlimited(f.Dialect)...); err != nil {
		return false, err
	}
	err = c.Query(ctx, query, nil, func(rows sqltable.Scanner) error {
		for rows.Next() { // only the error matters
		}
		return rows.Err()
	})
	if fault, known := f.Fault(err); known && fault.Class == driver.ClassData {
		return false, nil
	}
	return err == nil, err
}

// BreakAll marks all views of the stored plan as broken, and ends the logging of a job. It is for a host
// whose tables were written without them. The transaction has called [Host.Lock]. BreakAll returns the
// plan that is stored afterwards.
func (f *Filler) BreakAll(ctx context.Context, tx *sql.Tx, stored *ivm.Plan, reason string) (*ivm.Plan, error) {
	c := sqltable.Standard(tx)
	broken, err := f.BrokenIn(ctx, c, stored)
	if err != nil {
		return nil, err
	}
	failed := failuresOf(stored.Steps, reason)
	maps.DeleteFunc(failed, func(result string, _ upkeep.Failure) bool { return broken[result].Reason != "" })
	if err := f.Mark(ctx, c, failed); err != nil || Logging(f.Prefix, stored) == nil {
		return stored, err
	}
	stored = withoutLogging(f.Prefix, stored)
	return stored, f.Host.Save(ctx, tx, stored)
}

// Postpone is like [Filler.Locked], but marks the views as broken that it would have to fill.
func (f *Filler) Postpone(ctx context.Context, reason string) error {
	return f.Exclusive(ctx, func(tx *sql.Tx, stored *ivm.Plan) error {
		broken, err := f.BrokenIn(ctx, sqltable.Standard(tx), stored)
		if err != nil {
			return err
		}
		stale := f.Stale(stored, broken)
		return f.adopt(ctx, tx, stored, stale, failuresOf(stale, reason))
	})
}

// failuresOf returns a failure for each view that needs one of some steps.
func failuresOf(steps []*ivm.Step, reason string) upkeep.Broken {
	failed := upkeep.Broken{}
	for _, s := range steps {
		for _, result := range s.Results {
			failed[result] = upkeep.Failure{Reason: reason, Since: time.Now()}
		}
	}
	return failed
}

// Repairer decides when broken views are filled again. Its zero value is ready. It is for one caller at
// a time.
type Repairer struct {
	inputs inputs    // of the last attempt
	next   time.Time // of the next attempt
}

// inputs changes with everything that can make a failing SELECT work.
type inputs struct {
	transactions int64
	dead         int // a dead letter that is retried moves no mark
	clock        time.Time
	since        time.Time // when the last of the views broke
}

// restFactor makes the attempts take at most about a tenth of the time.
const restFactor = 10

// Due reports whether an attempt may succeed where the last one has not, and it is time for one.
func (r *Repairer) Due(partitions []applier.PartitionStatus, states *States) bool {
	return inputsOf(partitions, states) != r.inputs && !time.Now().Before(r.next)
}

// Attempt calls repair if the SELECT of one of the broken views works by now.
func (r *Repairer) Attempt(partitions []applier.PartitionStatus, states *States, works func(view string) (bool, error), repair func() error) error {
	began := time.Now()
	defer func() { r.next = time.Now().Add(restFactor * time.Since(began)) }()
	for _, name := range slices.Sorted(maps.Keys(states.Broken)) {
		worth, err := works(name)
		if err != nil {
			return err
		}
		if !worth {
			continue
		}
		if err := repair(); err != nil {
			return err
		}
		break
	}
	r.inputs = inputsOf(partitions, states)
	return nil
}

func inputsOf(partitions []applier.PartitionStatus, states *States) inputs {
	now := inputs{clock: states.Clock}
	for _, p := range partitions {
		now.transactions += int64(p.HighWaterMark)
		now.dead += p.Open
	}
	for _, failure := range states.Broken {
		if failure.Since.After(now.since) {
			now.since = failure.Since
		}
	}
	return now
}
