// Package rules turns a sink file into tables and rules, and says which rows a transaction
// changes. It knows nothing of databases.
package rules

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/sinks/internal/expr"
	"github.com/waltz-log/waltz/sinks/internal/protobuf"
)

// Role says how the rules change a column. A column has one role in all rules. So all changes of
// a row can be folded into one, without reading it.
type Role int

// The roles.
const (
	RoleKey  Role = iota
	RoleSet       // the last value counts
	RoleOnce      // the value of a new row
	RoleAdd       // the sum
	RoleMin       // the smallest value
	RoleMax       // the largest value
)

var roles = []string{"key", "set", "set_once", "add", "min", "max"}

// String returns the role as it is in a sink file.
func (r Role) String() string { return roles[r] }

// Spread says which partitions of the log write a row.
type Spread int

// The ways to spread a table over partitions.
const (
	// Exclusive rows belong to one partition. Another one that changes such a row is an error.
	Exclusive Spread = iota
	// Split rows exist once for each partition. Readers see them merged.
	Split
	// Shared rows are written by all partitions.
	Shared
	// Single tables are written by only one partition.
	Single
)

var spreads = []string{"exclusive", "split", "shared", "single"}

// String returns the spread as it is in a sink file.
func (s Spread) String() string { return spreads[s] }

// Column is a column of a table.
type Column struct {
	Name    string
	Type    schema.Type
	Role    Role
	Default *Value // of a new row; nil means null
	Comment string

	// Stated is the type that the first release with sinks gave the column. Tables of that time have it,
	// and it stands in the fingerprint. Type may have more digits before the point, and may allow null.
	Stated schema.Type

	one Value // what count adds
}

// View is a table and its rules.
type View struct {
	Table   string
	Spread  Spread
	Columns []Column // those of the key come first
	Keys    int      // number of columns in the key
	Indexes [][]string
	Rules   []*Rule

	mirror *Mirror // nil if it is none
}

// Rule says how a transaction changes rows of its view.
type Rule struct {
	Name    string
	input   *input        // the data that its expressions are compiled for
	table   string        // of the source, whose changes are the input of a mirror
	headers []int32       // nil: all that have this input
	kinds   []string      // the same, as the file writes them
	when    *expr.Program // nil: always
	each    string
	list    *expr.Program // nil: once
	cells   []cell
	counts  []int
	has     ColumnSet // the columns of cells and counts
	expect  []cell
	op      Op
	missing bool // a missing row is not an error
	goesOn  bool // later rules may match, too
}

// cell is the expression for a column.
type cell struct {
	column int
	value  *expr.Program
}

// Sink is a compiled sink file.
type Sink struct {
	Name    string
	Version int
	Headers []int32 // nil: all
	Views   []*View
	Derived []Derived
	Verify  []Check
	// Declared has the tables and SELECTs as the file has them.
	Declared viewstate.Declarations
	// Objects has the types and functions of a captured source that the SELECTs name. CreateTypes creates those types.
	Objects     ivm.Objects
	CreateTypes []string
	// Kept has the tables that the version shares with earlier ones.
	Kept viewstate.Kept
	// MarkBroken says that a materialized view whose SELECT fails does not fail the batch.
	MarkBroken bool

	// Guarded has the columns whose unstorable values break each view. If it is nil, such a value stops the sink.
	Guarded map[string][]string
	// TableIDs has the IDs of the captured tables, by the names of their mirrors.
	TableIDs map[string]int64
	// Private names the mirrors of tables with row security, and the views that read them.
	Private []string
	// Tick is how often the clock of the materialized views advances.
	Tick time.Duration

	Decode func([]byte) ([]byte, error) // turns data into JSON; nil if it is JSON, or has a message
	// NaN says that the database can store a float64 that is not a number.
	NaN bool
	// Corrected says for what earlier releases gave these rules other results, which were wrong.
	Corrected []string
	// Descriptors is nil unless the data is a protobuf message. It is not in the fingerprint, because it may grow.
	Descriptors protobuf.Meaning
	// AcceptsTables says that tables without a stored meaning of descriptors need no verification.
	AcceptsTables bool
	// DecimalChoices has the columns, as table.column, that are decimals, and that earlier releases have stored as text.
	DecimalChoices []string
	// Ignored has the kinds of source.ignore.
	Ignored []int32
	// IgnoredPrefixes has its entries such as support.*.
	IgnoredPrefixes txn.Prefixes

	inputs  []*input
	kinds   expr.Kinds
	message *protobuf.Message // nil if the data is JSON

	envelope    *expr.Envelope // nil if the data is no change of a row
	mirrors     []*mirror
	keeps       bool // an update of a mirror keeps the columns whose fields it lacks
	saysKeep    bool // the file has missing: keep, which is in the fingerprint even where it has no effect
	shards      bool // a mirror may merge tables
	quarantines bool // later changes of a row wait for one that has failed
}

// Encode turns data that is written as JSON into the form in which it is in the log.
func (s *Sink) Encode(data []byte) ([]byte, error) {
	if s.message == nil {
		return data, nil
	}
	return s.message.Encode(data)
}

// Derived is an SQL view over the tables.
type Derived struct {
	Name, SQL    string
	Materialized bool
	Indexes      [][]string
}

// Check is a SELECT that finds no rows if all is well.
type Check struct{ Name, SQL string }

// View returns a view by the name of its table.
func (s *Sink) View(table string) (*View, bool) {
	v := xslices.Find(s.Views, func(v *View) bool { return v.Table == table })
	return v, v != nil
}

// Column returns the index of a column, or -1.
func (v *View) Column(name string) int {
	return slices.IndexFunc(v.Columns, func(c Column) bool { return c.Name == name })
}

// Names returns the names of all columns.
func (v *View) Names() []string {
	return xslices.Map(v.Columns, func(c Column) string { return c.Name })
}

// KeyNames returns the names of the columns in the key.
func (v *View) KeyNames() []string { return v.Names()[:v.Keys] }

// Fingerprint is a hash of everything that decides which rows the sink writes. Comments, the
// order of keys in the file and the limits of batches are not in it. It is stored, so for a file that
// an earlier release accepted it must stay the same, unless the results are corrected.
func (s *Sink) Fingerprint() string {
	h := sha256.New()
	for _, in := range s.inputs {
		headers := in.headers
		if headers == nil {
			headers = s.Headers
		}
		fmt.Fprintln(h, "waltz sink 1", headers, in.env.Read())
	}
	s.hashMirrors(h)
	if len(s.Corrected) > 0 {
		fmt.Fprintln(h, "corrected")
	}
	for _, v := range s.Views {
		fmt.Fprintln(h, "table", v.Table, v.Spread, v.Keys, v.Indexes)
		for _, c := range v.Columns {
			fmt.Fprintf(h, "column %s %s %s", c.Name, c.Stated, c.Role)
			if c.Default != nil {
				fmt.Fprintf(h, " %q", c.Default.Format(&c.Type))
			}
			fmt.Fprintln(h)
		}
		for _, r := range v.Rules {
			fmt.Fprintln(h, "rule", r.op, r.missing, r.goesOn, r.each, r.when, r.list, r.counts)
			if r.headers != nil {
				fmt.Fprintln(h, "kinds", r.headers)
			}
			for _, c := range r.cells {
				fmt.Fprintln(h, c.column, c.value)
			}
			for _, c := range r.expect {
				fmt.Fprintln(h, "expect", c.column, c.value)
			}
		}
	}
	return hex.EncodeToString(h.Sum(nil)[:16])
}

// Error says which rule could not be applied to a transaction. It never has a value of the
// transaction.
type Error struct {
	Code   string // "" if the database has its own
	Text   string // "" means that of Err
	Rule   string // table/rule
	Column string // "" if the error does not belong to one
	Err    error
}

// Codes of errors that the data of a transaction can cause.
const (
	CodeData      = "SINK_DATA"      // the data does not fit the record
	CodeEval      = "SINK_EVAL"      // an expression has failed, for example because a number is too large
	CodeValue     = "SINK_VALUE"     // a value does not fit its column
	CodeExpect    = "SINK_EXPECT"    // the row does not have the values that the rule expects
	CodeExists    = "SINK_EXISTS"    // a rule with insert_only found a row
	CodePartition = "SINK_PARTITION" // the row belongs to another partition
	CodeAbsent    = "SINK_ABSENT"    // a rule needs a row that does not exist
	CodeSource    = "SINK_SOURCE"    // the file does not describe the source as it is now; no policy may pass that
)

// Error implements error.
func (e *Error) Error() string {
	if e.Text != "" {
		return e.place() + ": " + e.Text
	}
	return e.place() + ": " + e.Err.Error()
}

// place says where the error came.
func (e *Error) place() string {
	switch {
	case e.Rule == "":
		return "record"
	case e.Column == "":
		return "rule " + e.Rule
	}
	return "rule " + e.Rule + ", column " + e.Column
}

// FaultCode implements applier.Coded. Only errors of expressions can have values, in quotes.
func (e *Error) FaultCode() (code, text string) {
	whole := e.Error()
	text = strings.TrimSuffix(whole, expr.Milliseconds) // the quotes of this remedy have no value
	return e.Code, quotedValue.ReplaceAllString(text, "…") + whole[len(text):]
}

var quotedValue = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'`)

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// ReadsRow reports whether the rule's changes depend on the row as it is before.
func (r *Rule) ReadsRow() bool {
	return len(r.expect) > 0 || r.op == Update || r.op == Delete && !r.missing
}

// Describe says when the rule matches, and what it does.
func (r *Rule) Describe() (when, does string) {
	var conditions []string
	if r.kinds != nil {
		conditions = append(conditions, "the kind is "+strings.Join(r.kinds, " or "))
	}
	if r.table != "" {
		conditions = append(conditions, "the table is "+r.table)
	}
	if r.when != nil {
		conditions = append(conditions, r.when.String())
	}
	when = cmp.Or(strings.Join(conditions, " and "), "always")
	does = []string{"insert or change a row", "insert a row", "change a row", "delete a row", "delete all rows"}[r.op]
	if r.list != nil {
		does += fmt.Sprintf(" for each %s in %s", r.each, r.list)
	}
	if r.goesOn {
		does += ", and go on with the next rule"
	}
	return when, does
}

// TableNames returns the names of the tables.
func (s *Sink) TableNames() []string {
	return xslices.Map(s.Views, func(v *View) string { return v.Table })
}

// DerivedNames returns the names of the SQL views.
func (s *Sink) DerivedNames() (names []string) {
	for _, v := range s.Derived {
		names = append(names, v.Name)
	}
	return names
}

// MaterializedNames returns the names of the materialized views.
func (s *Sink) MaterializedNames() (names []string) {
	for _, d := range s.Derived {
		if d.Materialized {
			names = append(names, d.Name)
		}
	}
	return names
}

// Materializes reports whether the sink has a materialized view.
func (s *Sink) Materializes() bool {
	return slices.ContainsFunc(s.Derived, func(d Derived) bool { return d.Materialized })
}

// Names returns the names of the tables and of the SQL views.
func (s *Sink) Names() []string { return append(s.TableNames(), s.DerivedNames()...) }

// PrivateMirrors returns the mirrors among [Sink.Private].
func (s *Sink) PrivateMirrors() []string {
	return slices.DeleteFunc(s.TableNames(), func(name string) bool { return !slices.Contains(s.Private, name) })
}
