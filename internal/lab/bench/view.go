package bench

import (
	"cmp"
	"context"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/waltz"
)

// View is an applier or a sink, on any kind of database.
type View interface {
	Run(ctx context.Context) error
	WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error
	Close() error
}

// Opener opens a view in a database.
type Opener func(ctx context.Context, log applier.Log, address string, o applier.Options) (View, error)

// Applier returns an opener for a handler. openLog is the function OpenLog of the database's package.
func Applier[Tx, S any](
	openLog func(context.Context, applier.Log, string, applier.Options, ...applier.Handler[Tx]) (*applier.Applier[Tx, S], error),
	h applier.Handler[Tx],
) Opener {
	return func(ctx context.Context, log applier.Log, address string, o applier.Options) (View, error) {
		return openLog(ctx, log, address, o, h)
	}
}

// While calls do while run, the method Run of a view or service, applies the log.
func While(ctx context.Context, run, do func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() {
		defer cancel()
		ended <- run(ctx)
	}()
	err := do(ctx)
	cancel()
	return cmp.Or(<-ended, err) // if run has failed, err only says that a wait was cut short
}

// CatchUp waits until a running view has everything that is in the log.
func CatchUp(ctx context.Context, log applier.Log, v View) error {
	for p := range waltz.Partition(log.Partitions()) {
		end, err := log.HighWaterMark(ctx, p)
		if err != nil {
			return err
		}
		if err := v.WaitFor(ctx, p, end); err != nil {
			return err
		}
	}
	return nil
}

// Apply runs a view until it has the whole log, which has that many transactions, and measures that.
func (s *Speed) Apply(ctx context.Context, log applier.Log, v View, transactions int) error {
	stop := s.Clock(transactions)
	return While(ctx, v.Run, func(ctx context.Context) error {
		defer stop()
		return CatchUp(ctx, log, v)
	})
}

// Lags runs a view until it has the whole log, and then calls put again and again, which appends to
// partition 0. It returns n times from the answer to an append until the tables show it. If beside is
// not nil, it is called and timed after each of them.
func Lags(ctx context.Context, log applier.Log, v View, n int, put func(ctx context.Context, i int) (waltz.ID, error), beside Call) (lags, besides []time.Duration, err error) {
	const warmup = 20 // these don't count, because statements are still being prepared
	lags, besides = make([]time.Duration, warmup+n), make([]time.Duration, warmup+n)
	err = While(ctx, v.Run, func(ctx context.Context) error {
		if err := CatchUp(ctx, log, v); err != nil {
			return err
		}
		for i := range lags {
			id, err := put(ctx, i)
			if err != nil {
				return err
			}
			answered := time.Now()
			err = v.WaitFor(ctx, 0, id)
			lags[i] = time.Since(answered)
			if err == nil && beside != nil {
				err = beside(ctx)
				besides[i] = time.Since(answered) - lags[i]
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	return lags[warmup:], besides[warmup:], err
}
