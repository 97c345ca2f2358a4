package sinks

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/share"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/waltz"
)

// View is a sink whose tables exist, ready to apply the log. An [applier.Applier] is one.
type View interface {
	// Run applies transactions until ctx ends. See [applier.Applier.Run].
	Run(ctx context.Context) error
	// Status returns the state of each partition.
	Status() []applier.PartitionStatus
	// WaitFor waits until the tables show a transaction.
	WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error
	Close() error
}

// Open creates the sink's tables, unless they exist, and returns a view that keeps them up to
// date. The sink's file decides about the name, the version, the policy and the limits of
// batches; o has the rest.
func (s *Sink) Open(ctx context.Context, client *waltz.Client, o applier.Options) (View, error) {
	return s.OpenLog(ctx, applier.FromClient(client), o)
}

// OpenLog is like Open, for any log.
func (s *Sink) OpenLog(ctx context.Context, log applier.Log, o applier.Options) (View, error) {
	if err := s.fill(&o); err != nil {
		return nil, err
	}
	d, err := dialectOf(s.options.DB)
	if err != nil {
		return nil, err
	}
	l := s.layout(d, log.Partitions())
	start, err := s.install(ctx, l, log)
	if err != nil {
		return nil, err
	}
	switch d {
	case tables.SQLite:
		v, err := sqlite.OpenLog(ctx, log, s.options.DB, o, handler(s.rules, s.options.Meter, l.ApplySQLite))
		return began(ctx, v, err, start)
	case tables.PostgreSQL:
		v, err := postgres.OpenLog(ctx, log, s.options.DB, o, handler(s.rules, s.options.Meter, l.ApplyPostgreSQL))
		return began(ctx, v, err, start)
	}
	v, err := mysql.OpenLog(ctx, log, s.options.DB, o, handler(s.rules, s.options.Meter, l.ApplyMySQL))
	return began(ctx, v, err, start)
}

// external reports whether the user creates the tables.
func (s *Sink) external() bool { return s.file.Target.Tables.Value == "external" }

func (s *Sink) layout(d tables.Dialect, partitions int) tables.Layout {
	return tables.Layout{Sink: s.rules, Dialect: d, Partitions: partitions, External: s.external(), Meter: s.options.Meter, Folds: s.folds}
}

// began moves the marks of a new view to those from which it begins.
func began[Tx, S any](ctx context.Context, v *applier.Applier[Tx, S], err error, start []int64) (View, error) {
	if err != nil {
		return nil, err
	}
	rows, err := v.Database().Rows(ctx, v.Name())
	for _, r := range rows {
		if err != nil || r.Version != v.Version() || r.HighWaterMark != waltz.None || waltz.ID(start[r.Partition]) == waltz.None {
			continue
		}
		err = v.Database().Apply(ctx, &driver.Step[Tx]{
			Ref: r.Ref, Old: waltz.None, New: waltz.ID(start[r.Partition]), Epoch: r.Epoch, Owner: "start",
			Work: func(context.Context, Tx) error { return nil },
		})
		if errors.Is(err, driver.ErrLost) { // another instance was faster
			err = nil
		}
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("sink %s: move the marks to the start: %w", v.Name(), err), v.Close())
	}
	return v, nil
}

// fill sets the options that the file decides.
func (s *Sink) fill(o *applier.Options) error {
	f := &s.file
	o.Name, o.Version, o.NoKeys = s.rules.Name, s.rules.Version, true
	o.Policy = map[string]applier.Policy{
		"dead_letter": applier.PolicyDeadLetter, "quarantine_key": applier.PolicyQuarantineKey, "skip": applier.PolicySkip,
	}[f.Errors.Data.Value]
	o.IKnowThisLosesData = f.Errors.Loss.Value
	if f.Errors.DeadMax.Given {
		o.DeadMax = int(f.Errors.DeadMax.Value)
	}
	if f.HA.Value == "lease" {
		o.Mode = applier.ModeLease
	}
	if f.Batch.Transactions.Given {
		o.BatchTransactionsMax = int(f.Batch.Transactions.Value)
	}
	if f.Batch.Bytes.Value != "" {
		n, err := parseBytes(f.Batch.Bytes.Value)
		if err != nil {
			return err
		}
		o.BatchBytesMax = n
	}
	return nil
}

// parseBytes reads a size such as 8MiB.
func parseBytes(text string) (int, error) {
	number, shift := text, 0
	for i, unit := range []string{"KiB", "MiB", "GiB"} {
		if n, has := strings.CutSuffix(text, unit); has {
			number, shift = strings.TrimSpace(n), 10*(i+1)
		}
	}
	n, err := strconv.Atoi(number)
	if err != nil || n < 1 {
		return 0, fmt.Errorf("%q is not a size such as 512KiB or 8MiB", text)
	}
	return n << shift, nil
}

// install creates the tables, and returns the high-water marks from which the sink began.
func (s *Sink) install(ctx context.Context, l tables.Layout, log applier.Log) (start []int64, err error) {
	err = s.inRegistry(func(r *tables.Registry) error {
		if err := r.Install(ctx, l, func(ctx context.Context) ([]int64, error) { return s.start(ctx, log) }); err != nil {
			return err
		}
		v, err := r.Find(ctx, s.Name(), s.Version())
		start = v.Start
		return err
	})
	return start, err
}

// start returns the high-water marks from which a new version begins, as the file says.
func (s *Sink) start(ctx context.Context, log applier.Log) ([]int64, error) {
	marks := make([]int64, log.Partitions())
	for p := range marks {
		end, err := log.HighWaterMark(ctx, waltz.Partition(p))
		if err != nil {
			return nil, err
		}
		first, err := s.first(ctx, log, waltz.Partition(p), end)
		if err != nil {
			return nil, err
		}
		marks[p] = int64(min(first-1, end))
	}
	return marks, nil
}

// latest is the ID that stands for the end of the log.
const latest = waltz.ID(math.MaxInt64)

// parseStart reads where a sink begins: at a transaction, or at a time.
func parseStart(text string) (id waltz.ID, at time.Time, err error) {
	switch text {
	case "", "earliest":
		return 0, at, nil
	case "latest":
		return latest, at, nil
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && n >= 0 {
		return waltz.ID(n), at, nil
	}
	if at, err = time.Parse(time.RFC3339Nano, text); err != nil {
		err = fmt.Errorf("start can't be %q: want earliest, latest, a transaction ID, or a time such as 2026-03-01T10:00:00Z", text)
	}
	return 0, at, err
}

// first returns the first transaction of a partition that a new version applies.
func (s *Sink) first(ctx context.Context, log applier.Log, p waltz.Partition, end waltz.ID) (waltz.ID, error) {
	id, at, err := parseStart(s.file.Source.Start.Value)
	switch {
	case err != nil:
		return 0, err
	case id == latest:
		return end + 1, nil
	case at.IsZero():
		return id, nil
	}
	if shared, is := log.(*share.Log); is {
		log = shared.Log
	}
	l, can := log.(interface {
		At(context.Context, waltz.Partition, time.Time) (waltz.ID, error)
	})
	if !can {
		return 0, errors.New("this log can't tell which transactions came after a time")
	}
	return l.At(ctx, p, at)
}

// transaction has the changes of one transaction of the log.
type transaction struct {
	partition int32
	changes   []rules.Change
}

// handler returns the handler that applies a sink's rules. Transactions are decoded and
// evaluated while the database is committing the batch before.
func handler[Tx any](s *rules.Sink, meter *rules.Meter, apply func(context.Context, Tx, int32, []rules.Change) error) applier.Handler[Tx] {
	evaluators := sync.Pool{New: func() any { return s.Evaluator() }}
	decode := func(c waltz.Committed) (transaction, error) {
		e := evaluators.Get().(*rules.Evaluator)
		defer evaluators.Put(e)
		var changes []rules.Change
		var err error
		if meter == nil {
			changes, err = e.Changes(asTransaction(c))
		} else {
			changes, err = e.Measured(asTransaction(c), meter)
		}
		return transaction{int32(c.Partition), changes}, err
	}
	write := func(ctx context.Context, tx Tx, all []transaction) error {
		n := 0
		for i := range all {
			n += len(all[i].changes)
		}
		changes := make([]rules.Change, 0, n)
		for i := range all {
			changes = append(changes, all[i].changes...)
		}
		return apply(ctx, tx, all[0].partition, changes)
	}
	var headers []waltz.Header
	for _, h := range s.Headers {
		headers = append(headers, waltz.Header(h))
	}
	return applier.OnHeaders(headers, decode, write, func(t transaction) []string {
		keys := make([]string, len(t.changes))
		for i := range t.changes {
			keys[i] = t.changes[i].Key()
		}
		return keys
	})
}

// asTransaction returns a transaction as the rules take it.
func asTransaction(c waltz.Committed) rules.Transaction {
	return rules.Transaction{
		Partition: int32(c.Partition), ID: int64(c.ID), Header: int32(c.Header), Time: c.Time.Truncate(time.Microsecond), Key: c.Key, Data: c.Data,
	}
}
