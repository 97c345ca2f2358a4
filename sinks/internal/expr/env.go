// Package expr compiles and evaluates the expressions of a sink file. They are written in CEL,
// the Common Expression Language (https://cel.dev), whose library parses them and has the standard
// functions.
//
// The values are those of SQL, which CEL lacks: exact decimals, dates, and a null that passes through
// operators. So this package checks the types itself, and turns the syntax tree into Go functions. It
// finds most mistakes before the sink runs, and reports an overflow where other languages give a wrong
// sum. Every expression ends, and its result depends only on the transaction. So a rebuild gives the
// same tables. docs/sinks/expressions.md has the rules.
//
// The command verify shares this evaluator with the sink, so it can't find a bug here. PostgreSQL is
// the reference instead: see TestTablesAreWhatPostgreSQLComputes.
package expr

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/decls"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/ext"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/waltz"
)

// Transaction is the record tx, which describes the transaction itself.
var Transaction = schema.Type{Kind: schema.Record, Name: "transaction", Fields: []schema.Field{
	{Name: "partition", Type: schema.Type{Kind: schema.Int32}},
	{Name: "id", Type: schema.Type{Kind: schema.Int64}},
	{Name: "header", Type: schema.Type{Kind: schema.Int32}},
	{Name: "time", Type: schema.Type{Kind: schema.Timestamp}},
	{Name: "key", Type: schema.Type{Kind: schema.Text}},
	{Name: "kind", Type: schema.Type{Kind: schema.Text}},
}}

// kindField is the index of the field kind in Transaction.
const kindField = 5

// Kinds has the names of the kinds that a file mentions, by their headers.
type Kinds map[int32]string

// Add returns the header that a number or the name of a kind stands for, and remembers the name.
func (k Kinds) Add(text string) (int32, error) {
	if !wholeNumber.MatchString(text) {
		header := int32(waltz.NewKind[struct{}](text).Header)
		k[header] = text
		return header, nil
	}
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil {
		return 0, fmt.Errorf("header %s does not fit into 32 bits", text)
	}
	return int32(n), nil
}

var wholeNumber = regexp.MustCompile(`^[-+]?\d+$`)

// Name returns the name of a header's kind, or else its number.
func (k Kinds) Name(header int32) string {
	if name, has := k[header]; has {
		return name
	}
	return strconv.Itoa(int(header))
}

// Env knows the types of records. Compile expressions first, then decode and evaluate. After
// the last Compile, an Env may be used concurrently.
type Env struct {
	provider *provider
	adapter  types.Adapter
	cel      *cel.Env
	root     *record
	tx       *record
	kinds    Kinds

	functions map[string]*decls.FunctionDecl
	corrected map[string]bool // see [compiler.correct]
}

// New returns an environment for transactions whose data is a record. Expressions that compare
// tx.kind with a name add it to kinds.
func New(data schema.Type, kinds Kinds) (*Env, error) {
	registry, err := types.NewRegistry()
	if err != nil {
		return nil, err
	}
	p := &provider{Provider: registry, records: map[string]*record{}}
	e := &Env{provider: p, adapter: registry, root: p.add(data), tx: p.add(Transaction), kinds: kinds, corrected: map[string]bool{}}
	options := append(
		functions(),
		cel.CustomTypeAdapter(registry), cel.CustomTypeProvider(p), cel.Variable("d", e.root.typ), cel.Variable("tx", e.tx.typ),
		cel.DefaultUTCTimeZone(true), cel.EnableMacroCallTracking(), ext.Strings(ext.StringsVersion(4), ext.StringsMaxPrecision(digitsMax)),
	)
	if e.cel, err = cel.NewEnv(options...); err != nil {
		return nil, err
	}
	e.functions = e.cel.Functions()
	return e, nil
}

// Read returns the fields that expressions read, with their types, and the later corrections of their values.
func (e *Env) Read() []string {
	all := slices.Collect(maps.Keys(e.corrected))
	for name, r := range e.provider.records {
		for i, f := range r.schema.Fields {
			if r.needed[i] {
				all = append(all, fmt.Sprintf("%s.%s %s", name, f.Name, f.Type.Kind))
			}
		}
	}
	if e.tx.needed[kindField] {
		all = slices.AppendSeq(all, maps.Values(e.kinds))
	}
	slices.Sort(all)
	return all
}

// Reads reports whether an expression reads a field of a record.
func (e *Env) Reads(record string, field int) bool { return e.provider.records[record].needed[field] }

// Values are what an expression reads. They are not for concurrent use.
type Values struct {
	data   *Object
	tx     Object
	fields [kindField + 1]ref.Val // of tx
	elem   ref.Val
	locals []ref.Val // variables of the loops that are running
	cost   int       // see spend
	maps   map[*schema.Map]decodedMap
}

// Bind makes v the values for a transaction.
func (e *Env) Bind(v *Values, data *Object, partition, header int32, id int64, at time.Time, key string) {
	v.data, v.tx = data, Object{of: e.tx, values: v.fields[:]}
	if slices.Contains(e.tx.needed, true) {
		v.fields = [...]ref.Val{types.Int(partition), types.Int(id), types.Int(header), types.Timestamp{Time: at}, types.String(key), nil}
	}
	if e.tx.needed[kindField] {
		v.fields[kindField] = types.String(e.kinds.Name(header))
	}
}

// Set sets the element of the list that a rule goes over.
func (v *Values) Set(elem ref.Val) { v.elem = elem }
