package rules

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/sinks/internal/debezium"
	"github.com/waltz-log/waltz/sinks/internal/expr"
	"github.com/waltz-log/waltz/sinks/internal/protobuf"
)

// Op is what a rule does with a row.
type Op uint8

// The operations.
const (
	Upsert Op = iota // inserts the row, or changes it
	Insert           // the row must be new
	Update           // the row must exist
	Delete
	Truncate // deletes all rows
)

// Change is a change of one row, or a truncate.
type Change struct {
	View  *View
	Rule  *Rule
	Cells []Value   // one for each column
	Has   ColumnSet // the cells that have a value
	// From has the key of the row from which the other columns get their values. It is usually nil.
	From []Value
	// Arrival is the row that has moved to the key, with this change or just before it. It is usually nil.
	Arrival *debezium.Arrival
	// Expect has the values that the row must have before the change.
	Expect []Expected
	// Err says why the change can't be made. Its key is known all the same, so that later
	// changes of the row can wait for it.
	Err error
}

// Expected is a value that a column must have.
type Expected struct {
	Column int
	Value  Value
}

// Op returns what is done with the row.
func (c *Change) Op() Op { return c.Rule.op }

// MissingOK reports whether it is right that the row does not exist.
func (c *Change) MissingOK() bool { return c.Rule.missing }

// NeedsRow reports whether the change depends on the row as it is before.
func (c *Change) NeedsRow() bool {
	return c.Rule.ReadsRow() || len(c.Expect) > 0
}

// Transaction is a transaction of the log.
type Transaction struct {
	Partition int32
	ID        int64
	Header    int32
	Time      time.Time
	Key       string
	Data      []byte
}

// Meter adds up the time that the parts of a sink take. Measuring itself takes time, too.
type Meter struct{ Decode, Evaluate, Fold atomic.Int64 } // in nanoseconds

// Evaluator finds the changes that transactions make. It is not for concurrent use.
type Evaluator struct {
	sink     *Sink
	decoders map[*input]*expr.Decoder
	mirrors  *mirrorDecoder // nil if the sink has none
	ruled    []int32        // see [Sink.Ruled]
	values   expr.Values
	changes  int // of the last transaction; the next one probably has as many
}

// decoded is the data of a transaction.
type decoded struct {
	changes []Change // of the mirrors
	input   *input   // nil if the sink has only mirrors
	data    *expr.Object
}

// Evaluator returns an evaluator.
func (s *Sink) Evaluator() *Evaluator {
	e := &Evaluator{sink: s, decoders: map[*input]*expr.Decoder{}, mirrors: s.mirrorDecoder(), ruled: s.Ruled()}
	for _, in := range s.inputs {
		e.decoders[in] = in.env.NewDecoder()
	}
	return e
}

// Measured is like Changes, and adds the time that it takes to a meter.
func (e *Evaluator) Measured(tx Transaction, m *Meter) ([]Change, error) {
	if e.leavesOut(tx) {
		return nil, nil
	}
	begin := time.Now()
	d, err := e.decode(tx)
	decoded := time.Now()
	m.Decode.Add(int64(decoded.Sub(begin)))
	if err != nil {
		return nil, dataError(err)
	}
	defer func() { m.Evaluate.Add(int64(time.Since(decoded))) }()
	return e.evaluate(tx, d)
}

// Changes returns the changes of a transaction, in their order. The error is an [*Error].
func (e *Evaluator) Changes(tx Transaction) ([]Change, error) {
	if e.leavesOut(tx) {
		return nil, nil
	}
	d, err := e.decode(tx)
	if err != nil {
		return nil, dataError(err)
	}
	return e.evaluate(tx, d)
}

// leavesOut reports whether a transaction is the bookkeeping of a service: a record of its reactions,
// of its fence or of the expiry of its keys. A sink reads that only if it names the kind. Likewise,
// only the kinds with a rule are known to have a sink's protobuf message.
func (e *Evaluator) leavesOut(tx Transaction) bool {
	if e.sink.message != nil && e.ruled != nil {
		return !slices.Contains(e.ruled, tx.Header)
	}
	bookkeeping := tx.Header == int32(reaction.Header) || tx.Header == int32(fence.Header) || tx.Header == int32(horizon.Header)
	return bookkeeping && e.sink.Headers == nil
}

// decode decodes the data of a transaction for each input that it belongs to.
func (e *Evaluator) decode(tx Transaction) (d decoded, err error) {
	in := e.sink.inputOf(tx.Header)
	if in == nil && len(e.sink.inputs) > 0 {
		return d, fmt.Errorf("the file has no record for kind %s", e.sink.kinds.Name(tx.Header))
	}
	data := tx.Data
	if e.sink.Decode != nil {
		if data, err = e.sink.Decode(data); err != nil {
			return d, err
		}
	}
	if e.sink.message != nil {
		if data, err = e.sink.message.JSON(data, in.env.Reads); err != nil {
			return d, err
		}
	}
	d = decoded{changes: make([]Change, 0, min(e.changes, 4)), input: in}
	if e.mirrors != nil {
		if d.changes, err = e.mirrors.decode(d.changes, tx.Partition, tx.Header, data); err != nil {
			return d, err
		}
	}
	if in != nil {
		d.data, err = e.decoders[in].Decode(data)
	}
	return d, err
}

// dataError returns the error of data that can't be decoded.
func dataError(err error) error {
	if coded, is := errors.AsType[*Error](err); is {
		return coded
	}
	if errors.Is(err, protobuf.ErrUndescribed) {
		return &Error{Code: CodeSource, Err: err}
	}
	return &Error{Code: CodeData, Err: err}
}

// evaluate returns the changes of a decoded transaction.
func (e *Evaluator) evaluate(tx Transaction, d decoded) (changes []Change, err error) {
	if changes = d.changes; d.input != nil {
		if changes, err = e.evaluateInput(tx, d.input, d.data, changes); err != nil {
			return nil, err
		}
	}
	e.changes = len(changes)
	return changes, nil
}

// evaluateInput appends the changes that the rules of one input make.
func (e *Evaluator) evaluateInput(tx Transaction, in *input, data *expr.Object, changes []Change) ([]Change, error) {
	values := &e.values
	in.env.Bind(values, data, tx.Partition, tx.Header, tx.ID, tx.Time, tx.Key)
	for _, v := range e.sink.Views {
		for _, r := range v.Rules {
			if r.input != in || r.headers != nil && !slices.Contains(r.headers, tx.Header) {
				continue
			}
			matches, err := r.matches(values)
			if err != nil {
				return nil, &Error{Code: CodeEval, Rule: v.Table + "/" + r.Name, Err: err}
			}
			if !matches {
				continue
			}
			if changes, err = e.apply(v, r, changes); err != nil {
				return nil, err
			}
			if !r.goesOn {
				break
			}
		}
	}
	return changes, nil
}

func (r *Rule) matches(values *expr.Values) (bool, error) {
	if r.when == nil {
		return true, nil
	}
	out, err := r.when.Eval(values)
	return out == types.True, err
}

// apply appends the changes of one rule.
func (e *Evaluator) apply(v *View, r *Rule, changes []Change) ([]Change, error) {
	values := &e.values
	if r.list == nil {
		c, err := e.change(v, r)
		return append(changes, c), err
	}
	out, err := r.list.Eval(values)
	if err != nil {
		return nil, &Error{Code: CodeEval, Rule: v.Table + "/" + r.Name, Err: err}
	}
	list, is := out.(traits.Lister)
	if !is {
		return changes, nil // null is an empty list
	}
	n, _ := list.Size().(types.Int)
	for i := range n {
		values.Set(list.Get(i))
		c, err := e.change(v, r)
		if err != nil {
			return nil, err
		}
		changes = append(changes, c)
	}
	return changes, nil
}

func (e *Evaluator) change(v *View, r *Rule) (Change, error) {
	c := Change{View: v, Rule: r, Cells: make([]Value, len(v.Columns)), Has: r.has}
	for _, cell := range r.cells { // those of the key come first
		value, err := e.eval(v, r, cell)
		if err != nil && cell.column < v.Keys {
			return c, err
		}
		if err != nil {
			c.Err = err
			return c, nil //nolint:nilerr // the change has it
		}
		if value.Null && v.Columns[cell.column].Role == RoleAdd { // as in SQL's sum
			value = Value{}
		}
		c.Cells[cell.column] = value
	}
	for _, column := range r.counts {
		c.Cells[column] = v.Columns[column].one
	}
	for _, cell := range r.expect {
		value, err := e.eval(v, r, cell)
		if err != nil {
			c.Err = err
			return c, nil //nolint:nilerr // the change has it
		}
		c.Expect = append(c.Expect, Expected{cell.column, value})
	}
	return c, nil
}

func (e *Evaluator) eval(v *View, r *Rule, c cell) (Value, error) {
	column := &v.Columns[c.column]
	out, err := c.value.Eval(&e.values)
	if err != nil {
		return Value{}, &Error{Code: CodeEval, Rule: v.Table + "/" + r.Name, Column: column.Name, Err: err}
	}
	value, err := column.valueOf(out, e.sink.NaN)
	if err != nil {
		return Value{}, &Error{Code: CodeValue, Rule: v.Table + "/" + r.Name, Column: column.Name, Err: err}
	}
	return value, nil
}

// valueOf converts the result of an expression. nan says whether the database can store NaN.
func (c *Column) valueOf(out ref.Val, nan bool) (Value, error) {
	switch out := out.(type) {
	case types.Null:
		if c.Role == RoleKey {
			return Value{}, errors.New("the value is null, and a key can't be: use coalesce, or leave such transactions out with when")
		}
		if c.Role == RoleAdd {
			return schema.Null, nil
		}
	case types.Double:
		if math.IsNaN(float64(out)) && (!nan || c.Role != RoleSet && c.Role != RoleOnce) {
			return Value{}, errors.New("the value is not a number (NaN)")
		}
		if out == 0 && c.Role == RoleKey { // -0 is the same key
			return Value{}, nil
		}
	}
	return valueOf(out, &c.Type)
}

// ErrTooLarge means that a sum of changes does not fit into 64 bits. A smaller batch may fit.
var ErrTooLarge = errors.New("a sum does not fit into 64 bits: use a decimal column")

// Merge returns the value of a column after a further change. With [ErrTooLarge], it has wrapped around.
func (c *Column) Merge(old, change Value) (Value, error) {
	switch c.Role {
	case RoleAdd:
		if c.Type.Kind == schema.Float64 {
			return Value{Int: int64(math.Float64bits(old.Float() + change.Float()))}, nil
		}
		sum := old.Int + change.Int
		overflows := (sum > old.Int) != (change.Int > 0)
		if c.Type.Kind == schema.Decimal && (overflows || old.Text != "" || change.Text != "") {
			return schema.OfBig(new(big.Int).Add(old.Big(), change.Big())), nil
		}
		if overflows {
			return Value{Int: sum}, ErrTooLarge
		}
		return Value{Int: sum}, nil
	case RoleMin:
		if old.Null || !change.Null && Less(&c.Type, change, old) {
			return change, nil
		}
		return old, nil
	case RoleMax:
		if Less(&c.Type, old, change) {
			return change, nil
		}
		return old, nil
	case RoleOnce:
		return old, nil
	}
	return change, nil
}

// Key returns the table and the key of the row that the change is for.
func (c *Change) Key() string {
	if c.Op() == Truncate {
		return c.View.Table
	}
	var b strings.Builder
	b.WriteString(c.View.Table)
	for i := range c.View.Keys {
		b.WriteByte('/')
		b.WriteString(strconv.Quote(c.Cells[i].Format(&c.View.Columns[i].Type)))
	}
	return b.String()
}
