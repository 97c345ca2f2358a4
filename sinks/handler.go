package sinks

import (
	"context"
	"errors"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/waltz"
)

// transaction has the changes of one transaction of the log.
type transaction struct {
	partition int32
	changes   []rules.Change
}

// handler returns the handler that applies a sink's rules. Transactions are decoded and
// evaluated while the database is committing the batch before.
func handler[Tx any](s *rules.Sink, changesOf evaluate, in func(Tx, int32) tables.Batch) applier.Handler[Tx] {
	decode := func(c waltz.Committed) (transaction, error) {
		changes, err := changesOf(c)
		return transaction{int32(c.Partition), changes}, classify(err)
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
		return classify(in(tx, all[0].partition).Apply(ctx, changes))
	}
	keysOf := func(t transaction) []string {
		keys := make([]string, len(t.changes))
		for i := range t.changes {
			keys[i] = t.changes[i].Key()
		}
		return keys
	}
	return applier.OnHeaders(headersOf(s), decode, write, keysOf).Changing(xslices.Integers[waltz.Header](s.Ruled()))
}

// classify makes an error stop the sink under every policy, if the file is outdated and the event is not to blame.
func classify(err error) error {
	if e, is := errors.AsType[*rules.Error](err); is && e.Code == rules.CodeSource {
		return applier.WithClass(applier.ClassConfiguration, err)
	}
	return err
}

// asTransaction returns a transaction as the rules take it.
func asTransaction(c waltz.Committed) rules.Transaction {
	return rules.Transaction{
		Partition: int32(c.Partition), ID: int64(c.ID), Header: int32(c.Header), Time: c.Time.Truncate(time.Microsecond), Key: c.Key, Data: c.Data,
	}
}

// headersOf returns the headers of the transactions that the rules read. nil means all.
func headersOf(s *rules.Sink) []waltz.Header { return xslices.Integers[waltz.Header](s.Headers) }
