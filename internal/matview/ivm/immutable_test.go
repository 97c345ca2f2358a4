package ivm_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// sampleTypes has the types that stand for PostgreSQL's pseudo-types.
var sampleTypes = map[string]string{
	"any": "int4", "anyelement": "int4", "anynonarray": "int4", "anycompatible": "int4", "anyarray": "_int4",
	"anycompatiblearray": "_int4", "anyrange": "int4range", "anymultirange": "int4multirange",
}

// sampleTexts are tried in turn, until a type accepts one.
var sampleTexts = []string{
	"2", "t", "2024-02-29 10:00:00", "{1,2,3}", "[1,5)", "{[1,5)}", "[2024-01-01,2024-02-01)", "10.0.0.0/8", "08:00:2b:01:02:03", "1/2",
	"((0,0),(1,1))", "<(1,1),2>", "(1,2)", "1:2:", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11",
}

// sample returns an expression of a type. It is null in the rows whose n is.
func (j *judge) sample(typ string) string {
	if concrete, pseudo := sampleTypes[typ]; pseudo {
		typ = concrete
	}
	switch typ { // views can't cast to these
	case "point":
		return "point(n, g)"
	case "record":
		return "ROW(n, g)"
	case "bit", "varbit":
		return "CASE WHEN n <> 0 THEN B'101' END"
	case "regconfig":
		return "'simple'"
	case "money":
		return "cash_mul_int4('2', n)"
	}
	for _, text := range sampleTexts {
		if sql := fmt.Sprintf("CASE WHEN n <> 0 THEN '%s'::%q END", text, typ); j.runs("SELECT " + sql + " FROM t") {
			return sql
		}
	}
	return fmt.Sprintf("NULL::%q", typ)
}

// immutableCalls returns a call for each signature that PostgreSQL's catalog has for the functions of immutable.txt.
func (j *judge) immutableCalls() (calls []string) {
	list, err := os.ReadFile("immutable.txt")
	require.NoError(j, err)
	signatures, err := sqltable.Strings(j.Context(), sqltable.Standard(j.db), 2, `SELECT quote_ident(proname),
		array_to_string(ARRAY(SELECT typname FROM unnest(proargtypes::oid[]) WITH ORDINALITY AS a (id, n)
			JOIN pg_type AS t ON t.oid = CASE WHEN n = pronargs AND provariadic <> 0 THEN provariadic ELSE id END ORDER BY n), ' ')
		FROM pg_proc WHERE strpos($1, E'\n' || proname || ' ' || CASE provariadic WHEN 0 THEN pronargs::text ELSE 'any' END || ' ') > 0
		ORDER BY 1, 2`, "\n"+string(list))
	require.NoError(j, err)

	samples := map[string]string{}
	for _, signature := range signatures {
		var arguments []string
		for typ := range strings.FieldsSeq(signature[1]) {
			if samples[typ] == "" {
				samples[typ] = j.sample(typ)
			}
			arguments = append(arguments, samples[typ])
		}
		calls = append(calls, signature[0]+"("+strings.Join(arguments, ", ")+")")
	}
	return calls
}

func TestImmutableFunctionsGiveTheResultOfTheSelect(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnPostgreSQL)
	j := newJudge(t, "postgresql")
	calls := j.immutableCalls()

	for _, s := range []shape{
		{name: "alone", query: "SELECT id, {$ AS #} FROM t"},
		{name: "embedded", query: "SELECT id, {EMBED($) AS #} FROM t"},
	} {
		accepted := slices.DeleteFunc(slices.Clone(calls), func(call string) bool {
			query := s.around(j.dialect, call)
			plan, _ := j.compile(query)
			return plan.View("v") == nil || !j.runs(query)
		})
		t.Logf("%s: %d of %d calls", s.name, len(accepted), len(calls))
		require.Greater(t, len(accepted), len(calls)*4/5, "too many calls are refused by the compiler or the database")

		// PostgreSQL can't sort an xid or hash a bit string, so it can't group rows that have both.
		xid := slices.IndexFunc(accepted, func(call string) bool { return strings.HasPrefix(call, "xid(") })
		j.keepAll(s, accepted[xid:])
		for some := range slices.Chunk(accepted[:xid], 50) {
			j.keepAll(s, some)
		}
	}
}
