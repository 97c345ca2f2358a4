// Package witness finds a missing lock without a race.
//
// A witness has the queries of a decision, their results, and the decision's read and write locks. The queries are
// repeated later. If a result has changed, and no transaction in between has taken one of those locks, the decision
// would have committed on stale rows, had it come at that moment.
//
// After a transaction that has taken such a lock, the witness continues with the new results. It ends instead if the
// decision would now take other locks or none. That is assumed if a result has gained its first row or lost its last
// one, or has lost a value that is the ID of a lock.
package witness

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// Decision is an execution of a transaction context.
type Decision struct {
	Partition waltz.Partition
	Kind      string
	Locks     []waltz.LockID // for read or write
	Queries   []Query
}

// Witness is a decision with the results of its queries in some state.
type Witness struct {
	Decision
	marks   []viewstate.Mark
	results []result
}

// Proof says that a lock is missing.
type Proof struct {
	Query string
	Text  string // has no values
}

// View is what witnesses need of a view.
type View struct {
	viewstate.View
	Pool    *sql.DB
	Dialect sqldialect.Dialect
	// Read returns the transactions of a partition with IDs above after, up to last. They need no data.
	Read func(ctx context.Context, p waltz.Partition, after, last waltz.ID) ([]waltz.Committed, error)
	// HandledKind returns the name of a kind, or "" if the view has no handler for it.
	HandledKind func(waltz.Header) string
	// OnlyHandlersWrite reports whether nothing else changes the tables of a query.
	OnlyHandlersWrite func(ctx context.Context, query string) (bool, error)
}

// Take makes a witness of a decision, or returns nil. Call it before the append. If that commits, no transaction has
// taken the locks since the decision, so the results are its own unless a lock is missing.
func (v *View) Take(ctx context.Context, d Decision) *Witness {
	d.Queries = slices.DeleteFunc(slices.Clone(d.Queries), func(q Query) bool { return volatile.MatchString(q.Text) })
	if len(d.Queries) == 0 {
		return nil
	}

	all := v.repeat(ctx, []*Witness{{Decision: d}})
	return all[0]
}

// repeat runs the queries of some witnesses in one snapshot. It returns nil for each one that it could not repeat.
func (v *View) repeat(ctx context.Context, all []*Witness) []*Witness {
	now := make([]*Witness, len(all))
	tx, err := sqltable.BeginSnapshot(ctx, v.Pool, v.Dialect)
	if err != nil {
		return now
	}
	defer func() { _ = tx.Rollback() }() // it has only read

	marks, err := viewstate.On(sqltable.Standard(tx), v.Dialect).Marks(ctx, v.View)
	for i := 0; i < len(all) && err == nil; i++ {
		w := &Witness{Decision: all[i].Decision, marks: marks, results: make([]result, len(all[i].Queries))}
		for n := 0; n < len(w.Queries) && err == nil; n++ {
			w.results[n], err = w.Queries[n].run(ctx, tx, w.Locks)
		}
		if err == nil {
			now[i] = w
		}
	}
	return now
}

// Check repeats the queries of some witnesses. It returns those that continue, and what the others have proved.
func (v *View) Check(ctx context.Context, all []*Witness) (remaining []*Witness, proofs []Proof) {
	between := map[span][]waltz.Committed{}
	for i, now := range v.repeat(ctx, all) {
		if now == nil {
			continue
		}

		proof, continues := v.compare(ctx, all[i], now, between)
		if proof != nil {
			proofs = append(proofs, *proof)
		}
		if continues {
			remaining = append(remaining, now)
		}
	}
	return remaining, proofs
}

// compare judges two states of a witness.
func (v *View) compare(ctx context.Context, old, now *Witness, between map[span][]waltz.Committed) (_ *Proof, continues bool) {
	var changed []Query
	continues = true
	for i, q := range now.Queries {
		was, is := old.results[i], now.results[i]
		if was.digest != is.digest {
			changed = append(changed, q)
		}
		lost := func(lock waltz.LockID) bool { return !slices.Contains(is.locks, lock) }
		continues = continues && was.isEmpty == is.isEmpty && !slices.ContainsFunc(was.locks, lost)
	}
	if len(changed) == 0 {
		return nil, true
	}

	applied, known := v.appliedBetween(ctx, old.marks, now.marks, between)
	conflicts := func(c waltz.Committed) bool {
		return c.Partition == now.Partition && slices.ContainsFunc(now.Locks, c.Took)
	}
	if !known || len(applied) == 0 || slices.ContainsFunc(applied, conflicts) {
		return nil, continues && known
	}

	for _, q := range changed {
		if own, err := v.OnlyHandlersWrite(ctx, q.Text); own && err == nil {
			return &Proof{q.Text, v.describe(now.Decision, q, applied)}, false
		}
	}
	return nil, continues
}

// span has the transactions of a partition above after, up to last.
type span struct {
	partition   waltz.Partition
	after, last waltz.ID
}

// spanMax limits the transactions that are read for one change.
const spanMax = 10_000

// appliedBetween returns the transactions between two states. It returns false if something else may have changed the
// tables, such as the retry of a dead letter.
func (v *View) appliedBetween(ctx context.Context, old, now []viewstate.Mark, read map[span][]waltz.Committed) (all []waltz.Committed, known bool) {
	if len(old) != len(now) {
		return nil, false
	}

	for i, m := range now {
		s := span{m.Partition, old[i].HighWaterMark, m.HighWaterMark}
		if m.Epoch != old[i].Epoch || s.last < s.after || s.last-s.after > spanMax {
			return nil, false
		}
		if _, cached := read[s]; !cached && s.last > s.after {
			found, err := v.Read(ctx, s.partition, s.after, s.last)
			if err != nil {
				return nil, false
			}
			read[s] = slices.DeleteFunc(found, func(c waltz.Committed) bool { return v.HandledKind(c.Header) == "" })
		}
		all = append(all, read[s]...)
	}
	return all, true
}

func (v *View) describe(d Decision, q Query, applied []waltz.Committed) string {
	var kinds, locks []string
	for _, c := range applied {
		kinds = xslices.AppendNew(kinds, v.HandledKind(c.Header))
	}
	for _, lock := range d.Locks {
		locks = xslices.AppendNew(locks, string(lock.Name))
	}

	changer := fmt.Sprintf("a transaction of one of the kinds %q", kinds)
	if len(applied) == 1 {
		changer = fmt.Sprintf("transaction %d:%d of the kind %q", applied[0].Partition, applied[0].ID, kinds[0])
	}
	return fmt.Sprintf("A lock is missing. A decision for the kind %q in partition %d has read %s with locks named %q, and %s has changed the result "+
		"without one of those locks in that partition. Let both take a lock with the same name and ID, and let the one that changes the rows call Write or Append, not Read. "+
		"If the decision may use a stale result, pass txcontext.Unguarded(ctx) to the query.",
		d.Kind, d.Partition, v.Show(q.Text), locks, changer)
}

// Show returns a query for people, without its values.
func (v *View) Show(query string) string {
	var text strings.Builder
	end := 0
	for _, t := range sqllex.Scan(v.Dialect, query) {
		if t.Start > end && text.Len() > 0 {
			text.WriteByte(' ')
		}
		end = t.End()
		if t.Kind == sqllex.String || t.Kind == sqllex.Number {
			t.Text = "…"
		}
		text.WriteString(t.Text)
	}
	return fmt.Sprintf("%.300q", text.String())
}
