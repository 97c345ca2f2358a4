package pgsource_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
)

func TestFunctionsAreComparedByTheirCode(t *testing.T) {
	d := newDatabase(t)
	d.exec("CREATE SCHEMA x; CREATE DOMAIN amount AS int; CREATE FUNCTION vague() RETURNS int RETURN 1")
	conn := d.connect(d.url)
	describe := func(body string) capture.Function {
		d.exec("CREATE OR REPLACE FUNCTION x.f(n amount) RETURNS text IMMUTABLE LANGUAGE sql AS $$" + body + "$$")
		f, err := pgsource.DescribeFunction(name("x.f"), func(query string, into *string) error { return d.admin.QueryRow(t.Context(), query).Scan(into) })
		require.NoError(t, err)
		return f
	}
	first := describe("SELECT 'a b'||n")
	state, err := conn.InspectBound(t.Context(), nil, nil, capture.ObjectName{TableName: name("x.f"), Call: true})
	require.NoError(t, err)
	assert.Equal(t, first, state.Objects[0].Function, "with another search_path")
	assert.Equal(t, first, describe("\r\n  select 'a b' || N; -- not now() or vague()\r\n"))
	assert.NotEqual(t, first, describe("SELECT 'a  b'||n"))
	assert.NotEqual(t, first, describe("SELECT 'A b'||n"))
	assert.True(t, describe("SELECT '--' || VAGUE ()").Mutable)
	assert.True(t, describe("SELECT NOW()::text").Unkept)

	state, err = conn.InspectBound(t.Context(), nil, nil, capture.ObjectName{TableName: name("sum"), Call: true}, capture.ObjectName{TableName: name("date")})
	require.NoError(t, err)
	assert.Equal(t, d.inspect(conn).Look.Digest, state.Look.Digest, "built-in names are not watched")
}
