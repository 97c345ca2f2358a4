package expr

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"cel.dev/cel-go/common/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// anything has a field of each type, and one that may be null, with _n after its name.
func anything(t *testing.T) (record schema.Type, data [2]string) {
	record = schema.Type{Kind: schema.Record, Name: "d"}
	line := schema.Type{Kind: schema.Record, Name: "line", Fields: []schema.Field{{Name: "p", Type: schema.Type{Kind: schema.Decimal, Digits: 9, Scale: 2}}}}
	var fields [2][]string
	add := func(name string, typ schema.Type, value string) {
		record.Fields = append(record.Fields, schema.Field{Name: name, Type: typ})
		typ.Null = true
		record.Fields = append(record.Fields, schema.Field{Name: name + "_n", Type: typ})
		fields[0] = append(fields[0], fmt.Sprintf(`"%s": %s`, name, value))
		fields[1] = append(fields[1], fmt.Sprintf(`"%s": %s, "%[1]s_n": %[2]s`, name, value))
	}
	for _, f := range [][3]string{
		{"i", "int64", "1"},
		{"p", "decimal(9,2)", "4.50"},
		{"f", "float64", "0.5"},
		{"s", "text", `"12"`},
		{"b", "bool", "true"},
		{"day", "date", `"2024-02-29"`},
		{"at", "timestamp", `"2024-02-29T23:30:00Z"`},
		{"raw", "bytes", `"YQ=="`},
	} {
		typ, err := schema.Parse(f[1])
		require.NoError(t, err)
		add(f[0], typ, f[2])
	}
	add("r", line, `{"p": 1.5}`)
	add("rs", schema.Type{Kind: schema.List, Elem: &line}, `[{"p": 1.5}, {"p": 10}]`)
	add("ps", schema.Type{Kind: schema.List, Elem: &line.Fields[0].Type}, `[9, 10.0]`)
	add("is", schema.Type{Kind: schema.List, Elem: &schema.Type{Kind: schema.Int64, Null: true}}, `[1, null]`)
	return record, [2]string{"{" + strings.Join(fields[0], ",") + "}", "{" + strings.Join(fields[1], ",") + "}"}
}

var (
	blank       = regexp.MustCompile(`\b_\b`)
	wrongType   = regexp.MustCompile(`overload|does not work|has no fields|internal error`)
	anyLiterals = strings.Fields(`0 1 2 0.5 1u "" "12" "UTC" "%s" true null b"a" [] duration("1h") tx.id tx.time tx.key`)
	anyForms    = strings.Split(`_ + _;_ - _;_ * _;_ / _;_ % _;- _;!_;_ < _;_ >= _;_ == _;_ != _;_ && _;_ || _;_ ? _ : _;d.b_n ? _ : _;_ in _;_ in [_, _];`+
		`[_];[_, _];[_, _][1];{"k": _};{"k": _}.k;{"k": _, "j": _}["j"];_[_];_.p;has(_.p);size(_);int(_);uint(_);double(_);string(_);bytes(_);bool(_);`+
		`timestamp(_);date(_);day(_, _);month(_);year(_);hour(_);coalesce(_, _);round(_);round(_, 1);abs(_);decimal(_);decimal(_, 2);type(_) == type(_);`+
		`_.startsWith(_);_.matches(_);_.contains(_);_.split(_);_.join(_);_.replace(_, _);_.substring(_);_.indexOf(_);_.trim();_.getHours();_.getDayOfWeek(_);`+
		`"%s".format([_]);_.all(x, x == _);_.exists(x, x > _);_.exists_one(x, x.p > _);_.filter(x, x != _);_.map(x, x + _);_.map(x, x.p)`, ";")
)

// anyExpression draws an expression without regard to types.
func anyExpression(random *rand.Rand, record schema.Type, depth int) string {
	switch {
	case depth > 0:
		return blank.ReplaceAllStringFunc(anyForms[random.IntN(len(anyForms))], func(string) string {
			return "(" + anyExpression(random, record, random.IntN(depth)) + ")"
		})
	case random.IntN(3) == 0:
		return anyLiterals[random.IntN(len(anyLiterals))]
	}
	return "d." + record.Fields[random.IntN(len(record.Fields))].Name
}

// An expression that compiles without a warning has no error of types when it runs, and its result fits its column.
func TestWhatCompilesRuns(t *testing.T) {
	record, data := anything(t)
	env, err := New(record, Kinds{})
	require.NoError(t, err)
	env.provider.needAll(&record)
	random, ran := rand.New(rand.NewPCG(1, 1)), 0
	for range testrun.Size(3000, 10_000, 1_000_000) {
		text := anyExpression(random, record, 1+random.IntN(2))
		p, warnings := env.Scope("").Compile(text)
		if p == nil || slices.ContainsFunc(warnings, func(w Problem) bool { return w.Class == TypeWarning || w.Class == NeverEqual }) {
			continue
		}
		for _, data := range data {
			o, err := env.NewDecoder().Decode([]byte(data))
			require.NoError(t, err)
			var v Values
			env.Bind(&v, o, 0, 0, 1, time.Unix(0, 0), "key")
			require.NotPanics(t, func() { _, err = p.Eval(&v) }, text)
			out, _ := p.Eval(&v)
			switch column := p.Column(); {
			case err != nil:
				if wrongType.MatchString(err.Error()) {
					t.Errorf("%s: %v", text, err)
				}
			case column.Kind == 0:
			case out == types.NullValue:
				if !column.Null {
					t.Errorf("%s is null", text)
				}
			case out.Type().TypeName() != scalars[column.Kind].TypeName():
				t.Errorf("%s is %s, and its column %s", text, out.Type().TypeName(), column)
			}
			ran++
		}
	}
	require.Greater(t, ran, 600)
}

func TestJoinWarnsOnlyOfAListThatCanFail(t *testing.T) {
	record, _ := anything(t)
	env, err := New(record, Kinds{})
	require.NoError(t, err)

	for text, want := range map[string]bool{
		`[d.i, d.s].join("-")`:           true,
		`[d.s, d.day].join()`:            true,
		`([d.i, d.s] + [d.s]).join("-")`: true,
		`[string(d.i), d.s].join("-")`:   false,
		`[d.s, d.p].join("-")`:           false,
		`d.s.split(",").join("-")`:       false,
		`[].join("-")`:                   false,
	} {
		p, warnings := env.Scope("").Compile(text)

		require.NotNil(t, p, "%s: %v", text, warnings)
		warned := slices.ContainsFunc(warnings, func(w Problem) bool { return w.Class == TypeWarning || w.Class == NeverEqual })
		assert.Equal(t, want, warned, text)
	}
}
