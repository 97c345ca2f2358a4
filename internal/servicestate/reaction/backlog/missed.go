package backlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/sql/columnlist"
	"github.com/waltz-log/waltz/internal/sql/rowkey"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// ErrUnchecked means that [Missed] lacks evidence or a privilege, although nothing has failed.
var ErrUnchecked = errors.New("its due times are not checked")

// Missed returns the oldest timer or instant before a time for which no instance has recorded a task, or nil.
// l is any lane of the reaction, and source is from its claim. So the running release need not have the reaction.
func Missed(ctx context.Context, log *waltz.Client, x *reaction.Index, l reaction.Lane, source string, before time.Time) (*reaction.Due, error) {
	if column, is := strings.CutPrefix(source, reaction.TimerSource); is {
		sorted, err := sortedTimers(ctx, x, l.Service, column)
		if err != nil || sorted == nil {
			return nil, err
		}
		return Timers{l, log}.missed(ctx, x, sorted, before)
	}
	if source != reaction.ScheduleSource || !x.Set().Has(0) {
		return nil, nil
	}
	l.Partition = 0
	at, err := nextInstant(ctx, log, x, l)
	if err != nil || !at.Before(before) {
		return nil, err
	}
	return &reaction.Due{At: at}, nil
}

// sortedTimers describes the SQL index of TABLE.COLUMN: that column, and then the key. It returns nil if
// the column has never had a value in this version.
func sortedTimers(ctx context.Context, x *reaction.Index, service, source string) (*sqltable.Table, error) {
	table, name, _ := strings.Cut(source, ".")
	if err := requireReadable(ctx, x, viewstate.MetadataTable); err != nil {
		return nil, err
	}
	usage, err := readUsage(ctx, x, service)
	if err != nil {
		return nil, err
	}
	columns := slices.DeleteFunc(columnlist.Parse(usage.Columns[table]), func(c columnlist.Column) bool { return c.Name != name })
	if len(columns) == 0 {
		return nil, nil
	}
	sorted := &sqltable.Table{Dialect: x.Dialect, Name: table}
	for _, c := range append(columns, columnlist.Key(usage.Columns[table])...) {
		t, err := schema.Parse(c.Type)
		if err != nil {
			return nil, err
		}
		sorted.Columns = append(sorted.Columns, sqltable.Column{Name: c.Name, Type: t})
	}
	return sorted, requireReadable(ctx, x, table)
}

func requireReadable(ctx context.Context, x *reaction.Index, table string) error {
	catalog := sqlcatalog.On(x.Conn, x.Dialect)
	readable, err := catalog.Readable(ctx, table)
	if err != nil || readable {
		return err
	}

	missing, err := catalog.Missing(ctx, table)
	if missing {
		return fmt.Errorf("%w: the table %s is missing", ErrUnchecked, table)
	}
	return cmp.Or(err, fmt.Errorf("%w: the database user needs SELECT on the table %s", ErrUnchecked, table))
}

// A search reads at most timersMax rows. It must pass those whose tasks are open, dead-lettered or discarded.
const timersPage, timersMax = 250, 2000

func (l Timers) missed(ctx context.Context, x *reaction.Index, sorted *sqltable.Table, before time.Time) (*reaction.Due, error) {
	unitMicros := int64(1)
	if sorted.Columns[0].Type.Kind == schema.Date {
		unitMicros = (24 * time.Hour).Microseconds()
	}
	after := []schema.Value{{Int: time.Time{}.UnixMicro() / unitMicros}} // the zero time is no timer
	for range timersMax / timersPage {
		var due []reaction.Due
		err := sorted.LoadAfter(ctx, x.Conn, after, timersPage, func(cells []schema.Value) error {
			if at := time.UnixMicro(cells[0].Int * unitMicros).UTC(); at.Before(before) {
				due = append(due, reaction.Due{At: at, Row: rowkey.Text(sorted.Columns[1:], cells[1:])})
				after = slices.Clone(cells)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
		first, err := l.firstWithoutTask(ctx, x, due)
		if err != nil || first != nil || len(due) < timersPage {
			return first, err
		}
	}
	return nil, fmt.Errorf("%w beyond the %d oldest, which have tasks", ErrUnchecked, timersMax)
}

// firstWithoutTask asks all partitions, because only the program knows the partition of a row.
func (l Timers) firstWithoutTask(ctx context.Context, x *reaction.Index, due []reaction.Due) (_ *reaction.Due, err error) {
	for _, l.Partition = range x.Set() {
		if due, err = l.WithoutTask(ctx, x, nil, due); err != nil {
			return nil, err
		}
		for i := range due {
			due[i].Repeat = 0
		}
	}
	slices.SortStableFunc(due, func(a, b reaction.Due) int { return a.At.Compare(b.At) })
	for _, t := range due { // where keys expire, a task may have another key
		needed := true
		for i := 0; needed && i < len(x.Set()); i++ {
			l.Partition = x.Set()[i]
			if _, needed, err = l.oldTimer(ctx, x, t, 0); err != nil {
				return nil, err
			}
		}
		if needed {
			return &t, nil
		}
	}
	return nil, nil
}
