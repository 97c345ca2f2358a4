package service

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/envelope"
	"github.com/waltz-log/waltz/waltz"
)

// rehearsals is what an instance has learned about a kind, by applying transactions before their append and rolling them back.
type rehearsals struct {
	turn   chan struct{}      // one decision at a time rehearses, so those that wait can use what it learns
	fitted *envelope.Envelope // nil if everything fits
	probes sync.Map           // a *probe for the name of each entity that decisions read and no kind names
}

const (
	// rehearsalMax limits one rehearsal, and catchUpMax the wait for the tables before it.
	rehearsalMax = 3 * time.Second
	catchUpMax   = 500 * time.Millisecond
	// farAhead is added to the ID of a rehearsed transaction, so that it meets no row of one that commits meanwhile.
	farAhead = 100_000
)

// checkFit refuses a transaction with a value that its columns can't hold.
func (d *Decision) checkFit(r *rehearsals) error {
	if r.fitted == nil || r.fitted.Holds(d.put.value) {
		return nil
	}
	if err := acquire(d.ctx, r.turn); err != nil {
		return err
	}
	defer func() { <-r.turn }()
	if r.fitted.Holds(d.put.value) {
		return nil
	}
	err := d.rehearse(farAhead, d.applyPut)
	if d.s.misfit(err) != "" { // a sum may be out of range only because the tables are behind
		if err := d.s.CatchUp(d.ctx); err != nil {
			return err
		}
		err = d.rehearse(1, d.applyPut)
	}
	if err == nil {
		r.fitted.Widen(d.put.value)
	}
	why := d.s.misfit(err)
	if why == "" {
		return context.Cause(d.ctx)
	}
	f, _ := d.s.checks.db.fault(err)
	name := d.put.kind.name
	d.s.warnOnce(warning{why, name}, "a request was refused, because it does not fit the tables: let the decision check that, or change the column", "kind", name, "reason", why, "code", f.Code, "detail", f.Text)
	return Invalid(errors.New("it does not fit the tables: " + why))
}

// rehearse calls work in an SQL transaction that is rolled back. c is the decision's transaction as the log might have it.
func (d *Decision) rehearse(ahead waltz.ID, work func(ctx context.Context, tx View, c waltz.Committed) error) error {
	ctx, cancel := context.WithTimeout(d.ctx, rehearsalMax)
	defer cancel()
	waiting, stop := context.WithTimeout(ctx, catchUpMax)
	defer stop()
	end, err := d.s.log.HighWaterMark(waiting, d.partition)
	if err == nil && end != waltz.None {
		_ = d.s.view.WaitFor(waiting, d.partition, end) // tables that are behind still know their types
	}
	c := waltz.Committed{Partition: d.partition, ID: max(end, waltz.None) + ahead, Header: d.put.kind.header, Data: d.put.data, Key: d.key, Time: time.Now().UTC().Truncate(time.Microsecond)}
	return d.s.aside(ctx, false, func(ctx context.Context, tx View) error { return work(ctx, tx, c) })
}

// applyPut does to the tables what [Service.apply] would do.
func (d *Decision) applyPut(ctx context.Context, tx View, c waltz.Committed) (err error) {
	t := &decoded{c: c, parsed: &parsed{kind: d.put.kind}}
	if t.value, err = t.kind.decode(c); err != nil { // the function may change its value
		return err
	}
	t.writes, t.failed = t.kind.writes(t.value, nil)
	k := &keeper{view: tx}
	if err = k.load(ctx, []*decoded{t}, nil); err == nil {
		err = k.change(t)
	}
	if err == nil {
		err = k.flush(ctx)
	}
	if err != nil || t.kind.apply == nil {
		return err
	}
	return t.kind.apply(ctx, Tx{tx, c}, t.value)
}
