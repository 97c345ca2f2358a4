package values

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/internal/decision"
	"github.com/waltz-log/waltz/internal/inflight"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/waltz"
)

// Snapshot reads values from the tables, as any query would. It takes no locks.
type Snapshot struct {
	*Set
	Conn sqltable.Conn
}

// Get implements [Reader].
func (s Snapshot) Get(ctx context.Context, k Key) (rowtype.Row, error) {
	found, err := k.Table.load(ctx, s.Conn, []string{k.Text}, k.Table.sql.LoadEach)
	return found[k.Text], err
}

// Reads reads values for one execution of a transaction context, and remembers on which it depends.
type Reads struct {
	Snapshot
	Partition waltz.Partition
	Memory    Source           // nil if it reads the snapshot
	Ticket    *inflight.Ticket // may be nil

	mu     sync.Mutex
	used   bool
	ended  bool
	read   []read
	failed error // Execute may have ignored it
}

type read struct {
	Key
	row rowtype.Row
}

var errEnded = errors.New("a value was read after Execute had returned")

// Get implements [Reader].
func (r *Reads) Get(ctx context.Context, k Key) (row rowtype.Row, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.ended:
		return rowtype.Missing, errEnded
	case !decision.IsUnguarded(ctx):
		r.used = true
		row, err = r.depend(ctx, k)
	case r.Memory != nil && k.Partition == r.Partition:
		r.used = true
		row, err = r.Memory.Get(ctx, k)
	default:
		row, err = r.Snapshot.Get(ctx, k)
	}
	r.failed = cmp.Or(r.failed, err)
	return row, err
}

func (r *Reads) find(k *Key) int {
	return slices.IndexFunc(r.read, func(one read) bool { return one.Table == k.Table && one.Text == k.Text })
}

func (r *Reads) inFlight(k *Key) inflight.Row {
	row := inflight.Row{Lock: k.Lock, Table: k.Table, Key: k.Text}
	if r.Memory != nil {
		row.Era = r.Memory.Era()
	}
	return row
}

// depend returns a row. If a transaction of this runner is about to change it, that is the new row.
func (r *Reads) depend(ctx context.Context, k Key) (rowtype.Row, error) {
	if i := r.find(&k); i >= 0 {
		return r.read[i].row, nil
	}
	if err := k.CheckPartition(r.Partition); err != nil {
		return rowtype.Missing, err
	}

	var next any
	if r.Memory != nil && r.Ticket != nil {
		var err error
		if next, _, err = r.Ticket.Read(r.inFlight(&k), false); err != nil {
			return rowtype.Missing, err
		}
	}
	return r.note(ctx, k, next)
}

// note records a read. next is the row in flight, or nil.
func (r *Reads) note(ctx context.Context, k Key, next any) (row rowtype.Row, err error) {
	switch {
	case next != nil:
		row = next.(rowtype.Row)
	case r.Memory != nil:
		row, err = r.Memory.Get(ctx, k)
	default:
		row, err = r.Snapshot.Get(own(ctx), k)
	}
	if err == nil {
		r.read = append(r.read, read{k, row})
	}
	return row, err
}

// End ends the reads of Execute. It reports whether there were any, and returns the first error.
func (r *Reads) End() (used bool, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended = true
	return r.used, r.failed
}

// Derive adds the locks and the values in flight of a transaction to a basis. A row gets a lock for read if the
// execution has read it, for append if the transaction changes it, and for write if both are true.
func (r *Reads) Derive(ctx context.Context, changes []Change, b *decision.Basis) error {
	known, _ := r.Lease.layout()
	b.Changes = make([]inflight.Change, 0, len(changes))
	for i := range changes {
		c := &changes[i]
		if altered := known.tables[c.Table].altered; altered != nil {
			return fmt.Errorf("the table %s was altered since this instance has started, so restart it: %w", c.Table.Table, altered)
		}
		n, err := r.changeOf(ctx, c, b)
		if err != nil {
			return err
		}
		flight := &b.Changes[n]
		if !flight.Known && !c.Overwrites {
			continue
		}

		old, _ := flight.Value.(rowtype.Row)
		next, err := c.Next(old)
		if err == nil {
			err = c.Table.checkLimits(known.tables[c.Table].limits, c.Text, next)
		}
		if err != nil {
			return err
		}
		flight.Known, flight.Value, flight.Bytes = true, next, len(c.Text)+len(next)
	}

	b.Locks = make([]waltz.Lock, 0, len(b.Changes)+len(r.read))
	for i := range b.Changes {
		if c := &b.Changes[i]; c.Read {
			b.Locks = append(b.Locks, c.Lock.Write())
		} else {
			b.Locks = append(b.Locks, c.Lock.Append())
		}
	}
	for _, one := range r.read {
		if !slices.Contains(b.Locks, one.Lock.Write()) {
			b.Locks = append(b.Locks, one.Lock.Read())
		}
	}
	return nil
}

// changeOf returns the index of a row among the changes of a basis. A new one has the row as the execution has read it.
func (r *Reads) changeOf(ctx context.Context, c *Change, b *decision.Basis) (int, error) {
	row := r.inFlight(&c.Key)
	if n := slices.IndexFunc(b.Changes, func(other inflight.Change) bool { return other.Row == row }); n >= 0 {
		return n, nil
	}

	if b.InMemory != nil && r.Ticket != nil && !c.Overwrites && r.find(&c.Key) < 0 {
		next, popular, err := r.Ticket.ReadIfPopular(row)
		if popular && err == nil {
			_, err = r.note(ctx, c.Key, next)
		}
		if err != nil {
			return 0, err
		}
	}

	change := inflight.Change{Row: row}
	if i := r.find(&c.Key); i >= 0 {
		change.Read, change.Known, change.Value = true, true, r.read[i].row
	}
	b.Changes = append(b.Changes, change)
	return len(b.Changes) - 1, nil
}
