package service

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/waltz-log/waltz/applier/service/internal/applying/index"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/reacting/reactor"
	records "github.com/waltz-log/waltz/internal/servicestate/reaction"
)

// ForEach declares a fan-out: after each committed transaction with the Go type T, its cause, one
// decision is made for each row of a group. value says which group, and must depend only on the
// cause. The index comes from [NewGroup] or [NewKeyGroup].
//
// A fan-out is not atomic. A row that is in the group from the cause until its turn gets exactly one
// outcome. decide gets the row under the row's lock, and is not called if the row has left the group by then. A row
// that joins meanwhile gets one outcome or none.
//
// Keep name when you change to another index of the same table. Open fan-outs continue with that index.
//
// Each row is a task of its own, so a failing row delays no other row. The tasks run concurrently, in no
// certain order. [Decision.Now] is when the row was listed. [Then] says what name is, and what
// happens after a decline or an error.
func ForEach[T any, K comparable, R, V any](name string, g *Group[K, R, V, K], value func(cause T) V, decide func(d *Decision, cause T, key K, row R) error) Event {
	t := g.of.table
	ix := g.of.index
	f := &fanOut{index: ix, value: func(cause any) (model.Use, error) { return g.of.use(value(cause.(T))) }}
	r := &reaction{name: name, value: reflect.TypeFor[T](), fanOut: f}
	r.bind = func(r *reaction, p *model.Program) error {
		r.source = records.FanOutSource + ix.String()
		if ix.OrderType != nil {
			return fmt.Errorf("the index %s is sorted, so a row could move behind the cursor: use one of NewGroup or NewKeyGroup", ix)
		}
		return p.CheckTable(&t.table)
	}
	r.decide = func(d *Decision, j *job) error {
		row, packed, err := t.findText(d, j.due.Row)
		if err != nil {
			return err
		}
		cause := ownValue(j.decoded)
		group, err := f.value(cause)
		if err != nil {
			return err
		}
		if e, _ := ix.Entry(j.due.Row, packed); e.ID() != group.ID() { // a row that fails is no member
			return Unchanged()
		}
		return decide(d, cause.(T), row.Key, row.Row)
	}
	return Event{reaction: r}
}

// fanOut is the group of a [ForEach].
type fanOut struct {
	index *model.Index
	value func(cause any) (model.Use, error)
}

// group returns the value whose rows a cause is for.
func (f *fanOut) group(cause *model.Transaction) (u model.Use, err error) {
	err = model.Recovered(func() (err error) {
		u, err = f.value(ownValue(cause))
		return err
	})
	return u, err
}

// fanOutPage is the number of rows that one task lists.
const fanOutPage = 256

// listsRows reports whether the task lists a page of a fan-out, and does not decide on one row.
func (t *task) listsRows() bool {
	return t.fanOut != nil && (t.Found == nil || t.Found.FanOut.Page > 0)
}

// listRows opens a task for each row of a page, and then one for the next page. All these records
// and the outcome are in the group's partition, in this order. So neither a crash nor a restore
// loses a row, and their keys keep a second attempt from adding any twice.
func (t *task) listRows(ctx context.Context) (records.Step, error) {
	by := t.host.by
	group, err := t.fanOut.group(t.decoded)
	if err == nil {
		t.partition = by.partitioner.Of(&group)
	}
	if t.Discard {
		return records.Discarded, nil
	}
	if err != nil {
		return "", reactor.Final(err)
	}
	if err := by.checkOutcome(t.partition); err != nil {
		return "", err
	}
	of, err := t.ownFanOut(ctx)
	if err != nil {
		return "", err
	}
	q := index.Whole(&group)
	q.Limit = fanOutPage + 1 // the last one begins the next page
	if t.Found != nil {
		q.Span.From = string(t.fanOut.index.Table.Rows.AppendSortedKey(nil, t.Found.Row))
	}
	var page index.Result
	err = t.Limit(ctx, func(ctx context.Context) (err error) {
		page, err = by.getList(ctx, &q)
		return err
	})
	t.Free()
	if by.troubled(err) {
		return "", reactor.Trouble(err)
	} else if err != nil {
		return "", err
	}
	return records.Done, t.recordRows(ctx, of, page.Members)
}

// ownFanOut returns the fan-out that the task begins or continues. Its key is that of an effect, so
// with stable keys, the rows' effects keep their keys through a restore.
func (t *task) ownFanOut(ctx context.Context) (records.FanOut, error) {
	if t.Found != nil {
		return *t.Found.FanOut, nil
	}
	key, err := t.key(ctx)
	return records.FanOut{Position: records.Position{Partition: t.Partition, ID: t.ID}, Stamp: t.Stamp, Key: key}, err
}

func (t *task) recordRows(ctx context.Context, of records.FanOut, members []index.Member) error {
	next := of
	next.Page++
	of.Page = 0
	rows := make([]records.Due, min(len(members), fanOutPage))
	for i := range rows {
		rows[i] = records.Due{Row: members[i].Key, FanOut: &of}
	}
	if err := t.RecordDue(ctx, t.partition, rows...); err != nil || len(members) <= fanOutPage {
		return err
	}
	return t.RecordDue(ctx, t.partition, records.Due{Row: members[fanOutPage].Key, FanOut: &next})
}

var errOriginLost = errors.New("a restore has lost the transaction that has caused this fan-out, and this row gets no outcome even if the transaction is committed again: decide on the row yourself, and discard the task")
