package rules

import (
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/sinks/internal/debezium"
	"github.com/waltz-log/waltz/sinks/internal/expr"
)

// mirrorDecoder turns a transaction into the changes of the mirrors of its table. It does what the
// rules of a mirror say, but without their expressions, which can't leave a column as it is.
type mirrorDecoder struct {
	*expr.ChangeDecoder
	sink    *Sink
	byTable map[string][]*rowReader // by the plain form of its name
	plain   []byte
	ruled   []int32 // see [Sink.Ruled]
}

// mirrorDecoder returns nil if the sink has no mirrors.
func (s *Sink) mirrorDecoder() *mirrorDecoder {
	if len(s.mirrors) == 0 {
		return nil
	}
	d := &mirrorDecoder{ChangeDecoder: s.envelope.NewDecoder(), sink: s, byTable: map[string][]*rowReader{}, ruled: s.Ruled()}
	for _, m := range s.mirrors {
		name := string(expr.AppendPlain(nil, []byte(m.table)))
		d.byTable[name] = append(d.byTable[name], newRowReader(d, m))
	}
	return d
}

// decode appends the changes of each mirror that a transaction is for.
func (d *mirrorDecoder) decode(to []Change, partition, header int32, data []byte) ([]Change, error) {
	reads := func(m *mirror) bool { return m.kinds == nil || slices.Contains(m.kinds, header) }
	if !slices.ContainsFunc(d.sink.mirrors, reads) {
		return to, d.checkSkipped(header, data)
	}
	table, is, err := d.Open(data)
	if !is {
		return to, d.suggestKind(header, err)
	}
	for _, r := range d.readersOf(table) {
		if !reads(r.mirror) || r.exact && r.table != string(table) {
			continue
		}
		first := len(to)
		if to, err = r.appendChanges(to, partition); err != nil {
			err = fmt.Errorf("table %s: %w", r.view, err)
			if _, noChange := d.Operation(); noChange != nil && len(table) == 0 {
				err = d.suggestKind(header, err)
			}
			return nil, err
		}
		if d.sink.envelope.Debezium {
			to = append(to[:first], r.followMoves(to[first:], partition, data)...)
		}
	}
	return to, nil
}

// readersOf returns the readers whose table has almost this name.
func (d *mirrorDecoder) readersOf(table []byte) []*rowReader {
	d.plain = expr.AppendPlain(d.plain[:0], table)
	return d.byTable[string(d.plain)]
}

// suggestKind adds a remedy to the error for a transaction that is not a change event: the mirrors should list their
// kinds. err may be nil.
func (d *mirrorDecoder) suggestKind(header int32, err error) error {
	if err == nil || !slices.ContainsFunc(d.sink.mirrors, func(m *mirror) bool { return m.kinds == nil }) {
		return err
	}
	return fmt.Errorf("if transactions of kind %s are not changes of rows, give each mirror kind: with the kinds that are, in a new version; otherwise, %w", d.sink.kinds.Name(header), err)
}

// rowReader reads the changes of one mirror.
type rowReader struct {
	*mirror
	in *mirrorDecoder

	before, after [][]byte // the JSON of each field; nil if it is missing
	schema        []byte   // of the last event
	described     []*debezium.Field
	origin        []byte // of the first event that names its schema or database
	used          bool   // there was an event
	seen          []bool // for each field: an event has had it

	// For each partition.
	moves  map[int32]*debezium.Moves
	widths map[int32][]int // for each field, the number of fields of the last row that had it
}

func newRowReader(in *mirrorDecoder, m *mirror) *rowReader {
	n := len(m.fields)
	return &rowReader{
		mirror: m, in: in, seen: make([]bool, n), moves: map[int32]*debezium.Moves{}, widths: map[int32][]int{},
		before: make([][]byte, m.direct.View.Keys), after: make([][]byte, n), described: make([]*debezium.Field, n),
	}
}

var errTruncateQuarantine = errors.New("a truncate would overtake changes that wait in quarantine: resolve the dead letters, and run the sink past it with errors: stop")

// appendChanges appends the changes that the open transaction makes.
func (r *rowReader) appendChanges(to []Change, partition int32) ([]Change, error) {
	op, err := r.in.Operation()
	if err != nil {
		return nil, err
	}
	r.used = true
	if err := r.checkOrigin(); err != nil {
		return nil, err
	}
	r.readSchema()
	switch op {
	case expr.Truncated:
		if r.in.sink.quarantines {
			return nil, errTruncateQuarantine
		}
		return append(to, r.direct.Truncate()), nil
	case expr.Deleted:
		part := r.in.Deleted()
		if _, err := r.in.Split(r.row, part, r.before); err != nil {
			return nil, err
		}
		cells, err := r.key(part, r.before)
		return append(to, r.direct.Delete(cells)), err
	}
	width, err := r.in.Split(r.row, expr.After, r.after)
	if err != nil {
		return nil, err
	}
	if err := r.checkRenamed(partition, width); err != nil {
		return nil, err
	}
	var old []Value
	if op == expr.Updated {
		if old, err = r.oldKey(); err != nil {
			return nil, err
		}
	}
	cells, err := r.key(expr.After, r.after)
	if err != nil {
		return nil, err
	}
	c := r.write(cells, op == expr.Updated)
	keys := len(r.before)
	switch {
	case old == nil || slices.Equal(old[:keys], cells[:keys]):
		return append(to, c), nil
	case c.Has == r.direct.all:
		return append(to, r.direct.Delete(old), c), nil
	}
	c.From = old
	return append(to, c, r.direct.Delete(old)), nil
}

// oldKey returns the key of a row before an update, or nil if it is the same. What the old key lacks
// is as in the new one, and the other way round for a value that was not sent.
func (r *rowReader) oldKey() ([]Value, error) {
	if !r.in.Has(expr.Before) {
		return nil, nil
	}
	if _, err := r.in.Split(r.row, expr.Before, r.before); err != nil {
		return nil, err
	}
	for i, raw := range r.before {
		switch {
		case raw == nil || raw[0] == 'n' || r.isPlaceholder(raw):
			r.before[i] = r.after[i]
		case r.isPlaceholder(r.after[i]), r.after[i] == nil && r.in.sink.keeps:
			r.after[i] = raw
		}
	}
	if slices.EqualFunc(r.before, r.after[:len(r.before)], slices.Equal) {
		return nil, nil
	}
	return r.key(expr.Before, r.before)
}

func (r *rowReader) isPlaceholder(raw []byte) bool {
	return r.in.sink.envelope.Debezium && debezium.IsPlaceholder(raw)
}

// key returns the cells of a row, of which only those of the key have values.
func (r *rowReader) key(part expr.Part, fields [][]byte) ([]Value, error) {
	cells := make([]Value, len(r.fields))
	for i := range r.before {
		var err error
		if cells[i], err = r.cell(part, i, fields[i]); err != nil {
			return nil, err
		}
	}
	return cells, nil
}

// write returns the change that gives a row the values of after. The change has the error if a value
// does not fit, so that only later changes of this row have to wait.
func (r *rowReader) write(cells []Value, update bool) Change {
	c := r.direct.Put(cells)
	whole := true // it has enough for a new row
	for i := len(r.before); i < len(cells); i++ {
		raw := r.after[i]
		r.seen[i] = r.seen[i] || raw != nil
		switch {
		case update && r.isPlaceholder(raw):
			c.Has = c.Has.Without(i)
			whole = false
			continue
		case update && raw == nil && r.in.sink.keeps:
			c.Has = c.Has.Without(i)
			cells[i] = schema.Null
			whole = whole && r.fields[i].Type.Null
			continue
		case raw == nil && r.fields[i].Type.Null && !r.mayLack(i):
			r.warnOfAbsence(i)
			if r.in.sink.envelope.Debezium { // the event must be older than the column
				c.Expect = append(c.Expect, Expected{i, schema.Null})
			}
		}
		var err error
		if cells[i], err = r.cell(expr.After, i, raw); err != nil {
			if raw == nil {
				err = fmt.Errorf("%w: %s", err, r.adviceMissing(update))
			}
			c.Err = err
			if _, coded := errors.AsType[*Error](err); !coded {
				c.Err = &Error{Code: CodeData, Err: fmt.Errorf("table %s: %w", r.view, err)}
			}
			return c
		}
	}
	if !whole {
		c.Rule = r.direct.patch
	}
	return c
}
