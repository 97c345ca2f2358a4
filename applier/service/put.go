package service

import (
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/inflight"
	"github.com/waltz-log/waltz/applier/service/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/shape"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// put is the transaction of a decision.
type put struct {
	*parsed // as it reads back
	data    []byte
	rows    []changedRow
	reads   int // how many the decision had made
}

// changedRow is a row as the transaction leaves it.
type changedRow struct {
	use
	after rowtype.Row
}

// rowID identifies a row or an entity.
type rowID struct {
	of  *subject
	key string
}

func (u *use) id() rowID { return rowID{u.of, u.key} }

// Put says which transaction to commit. Its type must be declared with [Apply] or [On]. It is refused
// with [Invalid] if it would not read back as it is, or if a new row does not fit its columns. The decision must
// return the error.
//
// A decision commits one transaction. With kinds of On, the last call of Put counts, unless the decision has
// gone on reading since the one before, as a loop over a cart would.
func (d *Decision) Put(value any) error {
	if d.err != nil {
		return d.err
	}
	k, err := d.s.events.of(value)
	if err != nil {
		return d.fail(err)
	}
	var p *put
	if was := d.last; was != nil && was.kind == k && k.plain && value == was.value { // most executions put the same as the one before
		p = &put{parsed: was.parsed, data: was.data}
	} else if p, err = k.prepare(value); err == nil {
		d.last = p
		d.s.recent.add(p.parsed, p.data)
	}
	if err == nil {
		err = d.mayReplace(p)
	}
	for i := 0; err == nil && i < len(p.entities); i++ {
		err = d.place(&p.entities[i].use)
	}
	if err == nil {
		err = d.changeRows(p)
	}
	if err != nil {
		return d.fail(err)
	}
	p.reads, d.put = len(d.reads), p
	return nil
}

// prepare encodes a transaction, and checks that it reads back.
func (k *kind) prepare(value any) (_ *put, err error) {
	p := &put{}
	if p.data, err = k.encode(value); err != nil {
		return nil, Invalid(err)
	}
	if k.exact.ReadsBack(p.data) {
		p.parsed = k.parsed(value)
		p.found = k.exact.Found
		return p, p.failed
	}
	if p.parsed, err = k.parse(&waltz.Committed{Header: k.header, Data: p.data}); err != nil {
		return nil, Invalid(fmt.Errorf("the transaction would not read back: %w", errors.Unwrap(err)))
	}
	if k.scan(p.parsed, p.data); len(p.found.Unknown) > 0 { // every instance would stop at it
		return nil, fmt.Errorf("the JSON of the kind %q has the field %q, which its type does not show: give each field a plain name of its own", k.name, p.found.Unknown[0])
	}
	if k.plain && value == p.value {
		return p, p.failed
	}
	if k.write != nil {
		if path, differs := shape.Differs(value, p.value); differs {
			return nil, Invalid(fmt.Errorf("the field %s would not read back as it was written: a text must be UTF-8, and an interface loses its type", path))
		}
	}
	if k.changes != nil && !slices.EqualFunc(k.changes(value), p.entities, func(a, b change) bool { return a.use == b.use }) {
		return nil, Invalid(errors.New("a key would not read back as it was written: a text must be UTF-8, and each field must be stored"))
	}
	return p, p.failed
}

// mayReplace returns an error if an earlier Put was probably meant to count, too.
func (d *Decision) mayReplace(next *put) error {
	if d.put == nil {
		return nil
	}
	dropped := slices.ContainsFunc(d.put.entities, func(c change) bool {
		return !slices.ContainsFunc(next.entities, func(other change) bool { return other.lock == c.lock })
	})
	if d.put.kind.write != nil || next.kind.write != nil || dropped && len(d.reads) > d.put.reads {
		return fmt.Errorf("the decision has put a %q already, and can commit only one transaction: put one that has all its parts in a list", d.put.kind.name)
	}
	if dropped {
		d.s.warnOnce(warning{"second put", next.kind.name}, "a decision has called Put twice, and only the last transaction is committed", "kind", next.kind.name)
	}
	return nil
}

// changeRows computes the rows after the transaction. So it depends on each row that it needs for that. Once it is
// committed, it can't fail.
func (d *Decision) changeRows(p *put) (err error) {
	writes := p.writes
	if len(writes) == 0 {
		return nil
	}
	p.rows = make([]changedRow, 0, min(len(writes), d.s.locksMax))
	places := append(make([]int, 0, 8), make([]int, len(writes))...) // of each write's row
	needed := make([]int, 0, 8)                                      // the writes for which a row must be read
	for i := range writes {
		w := &writes[i]
		if places[i] = slices.IndexFunc(p.rows, func(r changedRow) bool { return r.id() == w.id() }); places[i] >= 0 {
			continue
		}
		if len(p.rows) == d.s.locksMax {
			return fmt.Errorf("%w: it changes more than %d rows", waltz.ErrTooManyLocks, d.s.locksMax)
		}
		if err := d.place(&w.use); err != nil {
			return err
		}
		places[i], p.rows = len(p.rows), append(p.rows, changedRow{use: w.use})
		if w.needs != needsNothing {
			needed = append(needed, i)
		} else if err := d.blocked(&w.use); err != nil {
			return err
		}
	}
	unread := func(i int) bool { return d.readAt(&writes[i].use) < 0 }
	if first := slices.IndexFunc(needed, unread); first >= 0 && slices.ContainsFunc(needed[first+1:], unread) {
		for _, i := range needed[first:] {
			d.ask(&writes[i].use)
		}
	}
	for _, i := range needed {
		if p.rows[places[i]].after, err = d.readRow(&writes[i].use); err != nil {
			return err
		}
	}
	var before map[rowID]rowtype.Row
	if d.sandbox != nil || p.kind.tried.Load() < examinedMax {
		before = map[rowID]rowtype.Row{}
		for _, r := range p.rows {
			before[r.id()] = r.after
		}
	}
	for i := range writes {
		r := &p.rows[places[i]]
		if r.after, err = writes[i].apply(r.after); err != nil {
			return err
		}
	}
	if before == nil {
		return nil
	}
	if d.sandbox != nil {
		return p.examine(before, len(p.rows))
	}
	p.kind.tried.Add(1)
	return p.examine(before, examinedMax)
}

// build puts the transaction into b, and returns what it changes. It takes a lock for read if the decision has
// read the row, for append if the transaction changes it, and for write if both are true.
func (d *Decision) build(b *txcontext.Builder) ([]inflight.Change, error) {
	p := d.put
	if p == nil {
		return nil, txcontext.ErrNothingPut
	}
	changes := d.entityChanges(make([]inflight.Change, 0, len(p.rows)+len(p.entities)))
	for i := range p.rows {
		r := &p.rows[i]
		changes = append(changes, inflight.Change{Row: r.inFlight(), Known: true, Value: r.after, Bytes: len(r.after) + len(r.key)})
	}
	locks := make([]waltz.LockID, 0, 16)
	for i := range changes {
		c := &changes[i]
		c.Read = slices.ContainsFunc(d.reads, func(r read) bool { return r.lock == c.Lock })
		if slices.Contains(locks, c.Lock) {
			continue
		}
		if locks = append(locks, c.Lock); c.Read {
			b.Write(c.Lock)
		} else {
			b.Append(c.Lock)
		}
	}
	for i := range d.reads {
		if lock := d.reads[i].lock; !slices.Contains(locks, lock) {
			locks = append(locks, lock)
			b.Read(lock)
		}
	}
	rows := len(locks)
	signature, needed := d.signed(locks[:0], changes)
	if p.kind.write == nil { // with own SQL, the signature must not take away locks that a program has always had
		needed = min(1, len(d.fingerprint))
	}
	if rows+needed > d.s.locksMax {
		return nil, fmt.Errorf("%w: it uses %d rows, and there is room for %d", waltz.ErrTooManyLocks, rows, d.s.locksMax-needed)
	}
	b.Append(signature[:min(len(signature), d.s.locksMax-rows)]...)
	b.Put(p.kind.header, p.data)
	return changes, nil
}

func (u *use) inFlight() inflight.Row { return inflight.Row{Lock: u.lock, Table: u.of, Key: u.key} }

// entityChanges adds the entities that the transaction changes. A new value is known if the old one was read, and Updates says the rest.
func (d *Decision) entityChanges(all []inflight.Change) []inflight.Change {
	for i := range d.put.entities {
		e := &d.put.entities[i]
		n := slices.IndexFunc(all, func(c inflight.Change) bool { return c.Row == e.inFlight() })
		if n < 0 {
			n, all = len(all), append(all, inflight.Change{Row: e.inFlight(), Bytes: len(d.put.data)})
			if r := d.readAt(&e.use); r >= 0 {
				all[n].Known, all[n].Value = true, d.reads[r].value
			}
		}
		if c := &all[n]; c.Known && e.next != nil {
			c.Value, c.Known = tryNext(e.next, c.Value)
		} else {
			c.Value, c.Known = nil, false
		}
		if len(all) > d.s.locksMax {
			break
		}
	}
	return all
}

func tryNext(next func(any) any, old any) (value any, ok bool) {
	defer func() { _ = recover() }() // the tables will tell the value
	return next(old), true
}

// signed appends the locks that tell about a transaction. The first ones are needed, so that no instance leaves it
// out by mistake. The others only spare work, or find mistakes of a deploy.
func (d *Decision) signed(all []waltz.LockID, changes []inflight.Change) (_ []waltz.LockID, needed int) {
	all = append(append(all, d.fingerprint...), d.s.signature.service)
	if !d.put.kind.json {
		all = append(all, d.put.kind.fields)
	}
	before := len(all)
	for _, c := range changes {
		if marker := c.Table.(*subject).marker(); !slices.Contains(all, marker) {
			all = append(all, marker)
		}
	}
	needed = len(all)
	if all = append(all, d.s.signature.version); needed > before {
		all = append(all, countLock.Int(int64(needed-before)))
	}
	return all, needed
}
