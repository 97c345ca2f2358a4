package replay

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/waltz"
)

// Row replays one row. That needs no other row: a function uses only the transaction and the row's old value, and
// the dead letters tell which transactions have failed.
type Row struct {
	pass   pass
	use    model.Use
	marker waltz.LockID
	stored rowtype.Row // in the table, at the marks

	value rowtype.Row
	doubt string // the first one
}

// Step is a transaction that concerns a row.
type Step struct {
	Committed     waltz.Committed
	Event         any // nil if it can't be decoded
	Before, After rowtype.Row
	DeadLetter    bool
	Void          bool   // the caller sets it
	Pending       bool   // the tables have not reached it
	Doubt         string // why the table may have had another row, from some step on
}

// RowLoader reads the rows with some keys.
type RowLoader func(ctx context.Context, v model.View, t *model.Table, keys []string) (map[string]rowtype.Row, error)

// StartRow reads a row from its table, together with the state of the tables. o needs no Scan.
func StartRow(ctx context.Context, o Options, u model.Use, load RowLoader) (*Row, error) {
	r := &Row{use: u, marker: model.Marker(u.Of.LockName)}
	r.pass = pass{run: &run{Options: o, signature: model.NewSignature(o.Service, o.Version)}}

	return r, o.Snapshot(ctx, func(ctx context.Context, v model.View) error {
		rows, err := load(ctx, v, u.Of.Table, []string{u.Key})
		if err != nil {
			return fmt.Errorf("%w; use the build that serves", err)
		}
		r.stored = rows[u.Key]
		r.pass.state, err = r.pass.readState(ctx, v)
		return err
	})
}

// Partitions returns the partitions that the tables have.
func (r *Row) Partitions() []waltz.Partition { return slices.Sorted(maps.Keys(r.pass.state.marks)) }

// Mark returns the last transaction of a partition that the stored row includes.
func (r *Row) Mark(p waltz.Partition) waltz.ID { return r.pass.state.marks[p] }

// Reset lets the replay begin again. A doubt stays, because it may come from another partition.
func (r *Row) Reset() { r.value = rowtype.Missing }

// Apply takes the next transaction of a partition. It returns nil if that does not concern the row.
func (r *Row) Apply(c *waltz.Committed, terms *fence.Terms) *Step {
	p := &r.pass
	k := p.Program.ByHeader[c.Header]
	locked := c.Took(r.use.Lock)
	isLetter := p.state.letters[Position{c.Partition, c.ID}]
	changesTable := k != nil && slices.Contains(k.Subjects, r.use.Of)

	var (
		event  any
		writes []*model.Write
		doubt  string
	)
	switch {
	case changesTable && (locked || isLetter || !r.locksAllRows(c, terms, k)):
		event, writes, doubt = r.decode(c, terms, k)
	case !changesTable && slices.Contains(p.ignoredTables(c.Header, k), r.use.Of.Table):
		if locked || !r.locksAllRows(c, terms, new(model.Kind)) {
			doubt = ignored.ofRow()
		}
	}

	concerns := len(writes) > 0 || locked && (isLetter || doubt != "")
	if !concerns && doubt == "" {
		return nil
	}

	s := &Step{Committed: *c, Event: event, Before: r.value, DeadLetter: isLetter, Pending: c.ID > r.Mark(c.Partition)}
	if !s.DeadLetter && !s.Pending {
		if doubt = cmp.Or(doubt, r.write(writes)); doubt != "" && r.doubt == "" {
			r.doubt = fmt.Sprintf("at %s, %s", Position{c.Partition, c.ID}, doubt)
		}
	}
	if !concerns { // it may have changed any row
		return nil
	}
	s.After = r.value
	s.Doubt = r.doubt
	return s
}

// locksAllRows reports whether the applier would have refused a transaction that changes a row of the table without
// its lock. It can't ask that of another version, whose functions may have named other rows. An unsigned transaction
// may be from when its kind had AcceptUnlocked.
func (r *Row) locksAllRows(c *waltz.Committed, terms *fence.Terms, k *model.Kind) bool {
	signature := &r.pass.signature
	if k.Unlocked || r.pass.Program.Followed[r.use.Of.Table] || terms.Number > r.pass.Fence {
		return false
	}

	needsNoMarker := k.PrivateIn(r.use.Of) && len(k.Subjects) == 1
	return (needsNoMarker || c.Took(r.marker)) && (signature.Exact(c) || signature.OtherService(c))
}

// decode returns a transaction's writes to the row, and why the tables may have done something else to the row.
func (r *Row) decode(c *waltz.Committed, terms *fence.Terms, k *model.Kind) (event any, writes []*model.Write, doubt string) {
	parsed, err := Parse(Function{k, terms.Number}, c)
	if err = cmp.Or(err, parsed.Err); err != nil {
		return parsed.Value, nil, fmt.Sprintf("this build can't read the event: %v", err)
	}

	for i := range parsed.Writes {
		if w := &parsed.Writes[i]; w.ID() == r.use.ID() {
			writes = append(writes, w)
		}
	}

	exact := r.pass.signature.Exact(c)
	mayBePast := k.FromNowOn && r.pass.state.record.MayLack(r.use.Of.Table.Name, c)
	switch excuse := r.pass.excuse(c, terms, parsed, mayBePast); {
	case writes == nil && !c.Took(r.use.Lock):
		if hadOtherFunction := excuse == ignored || excuse == Withdrawn; hadOtherFunction && !exact {
			doubt = excuse.ofRow()
		}
	case excuse != "":
		doubt = excuse.ofRow()
	case r.pass.state.skips:
		doubt = skipped.ofRow()
	case r.pass.Reorders:
		doubt = "PolicyDeadLetter lets later events overtake a dead letter"
	case exact && (writes == nil || OtherKeys(c, parsed)):
		doubt = "the event's function names other rows than when it was committed"
	case exact && slices.ContainsFunc(parsed.Found.Unknown, func(path string) bool { return !k.Ignores(path) }),
		exact && !k.JSON && k.WriterHadMoreFields(c):
		doubt = "the event has a field that this build lacks"
	}
	return parsed.Value, writes, doubt
}

// write changes the row, or returns why it can't.
func (r *Row) write(writes []*model.Write) (doubt string) {
	row := r.value
	for _, w := range writes {
		var err error
		if row, err = w.Apply(row); err != nil {
			return fmt.Sprintf("the event's function fails: %v", err)
		}
	}
	r.value = row
	return ""
}

// Doubt returns why the steps so far may not be those of the stored row, or "".
func (r *Row) Doubt() string {
	remedy := "it was changed with SQL, or a function was edited; run verify"
	if voids := r.pass.state.appliedVoids; len(voids) > 0 {
		remedy = fmt.Sprintf("the tables have applied %s; waltz status says how to rebuild them", voids)
	}

	if d := (&Table{Table: r.use.Of.Table}).difference(r.use.Key, r.value, r.stored); d.Problem != "" {
		return fmt.Sprintf("the table's row %s: %s", d.Verdict(), cmp.Or(r.doubt, remedy))
	}
	return r.doubt
}

// ofRow words an excuse for a single row.
func (e Excuse) ofRow() string { return strings.Replace(string(e), " them", " the row", 1) }
