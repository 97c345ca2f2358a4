package project

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/viewkey"
	"github.com/waltz-log/waltz/applier/service/internal/applying/commute"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// follows reports whether a transaction is of a followed kind.
func follows(t *model.Transaction) bool { return t.Kind != nil && t.Kind.Follows }

// writesFollowed reports whether a transaction changes rows that all partitions share.
func writesFollowed(t *model.Transaction) bool { return len(t.Followed()) > 0 }

// TakeTurn returns the step with which the batches of different partitions take turns on followed
// tables. It must come before any step that locks something.
//
// It locks the row of the service's deploy metadata until the SQL transaction ends. Whoever locks
// both takes the high-water marks first, so this adds no deadlock. Batches run at READ COMMITTED, so
// the rows that they read afterwards have all earlier turns. Locking the rows themselves would not
// do: a missing row has no lock, and own SQL makes a batch write in several rounds.
func (d *Decoder) TakeTurn(service string) Step {
	var order commute.Checker
	return func(ctx context.Context, tx model.View, batch []*model.Transaction) error {
		if len(d.Program.Followed) == 0 || d.Partitioner.Count == 1 || !slices.ContainsFunc(batch, writesFollowed) {
			return nil
		}
		d.checkOrder(&order, batch)
		return viewstate.On(tx.Conn(), tx.Dialect).LockMetadata(ctx, service)
	}
}

// orderChecksMax is how many transactions of a batch are checked for their order.
const orderChecksMax = 8

// checkOrder raises an alarm for followed transactions that don't commute with those of other partitions.
func (d *Decoder) checkOrder(order *commute.Checker, batch []*model.Transaction) {
	checked := 0
	for _, t := range batch {
		if !writesFollowed(t) || t.Failed != nil {
			continue
		}
		if c := order.Check(t.Committed.Partition, t.Parsed, len(t.Committed.Data)); c != nil {
			table := c.Row.Of.Name()
			const text = "a row of the followed table %s depends on the order of the kinds %q and %q in different partitions, so a rebuild may give another one: %s"
			d.Logger.Raise("order "+table, fmt.Sprintf(text, table, c.First.Name, c.Second.Name, commute.Remedy))
		}
		if checked++; checked == orderChecksMax {
			return
		}
	}
}

// tableKey is the view key of a letter that may change any row of a followed table.
func tableKey(t *model.Table) string { return "table " + t.Name }

// followedKeys is [Decoder.QuarantineKeys] for the Follow of a kind. Its locks are those of its writer, and
// say nothing about its rows. So if these are unknown, it blocks the kind's tables.
func followedKeys(t *model.Transaction) (all []string) {
	_, panicked := errors.AsType[*applier.PanicError](t.Err)
	if panicked || t.Value == nil {
		for _, s := range t.Kind.Subjects {
			if t.Kind.FollowsInto(s) {
				all = append(all, tableKey(s.Table))
			}
		}
	}
	writes := t.Followed()
	for i := range writes {
		w := &writes[i]
		all = append(all, w.Name(), viewkey.Behind(tableKey(w.Of.Table)))
	}
	return all
}

// BlockingKeys returns the view keys of the letters that may change a followed row, or the members of
// a value in its table's index.
func BlockingKeys(u *model.Use) []string {
	table := tableKey(u.Of.Table)
	if u.Of.Index != nil {
		return []string{table, viewkey.Behind(table)}
	}
	return []string{table, u.Name()}
}
