package schema_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/schema"
)

func TestParseValue(t *testing.T) {
	for _, c := range []struct{ kind, text, want, refusal string }{
		{"decimal(4,2)", "-12.5", "-12.50", ""},
		{"decimal(4,2)", "0012.5000", "12.50", ""},
		{"decimal(2,2)", "-0", "0.00", ""},
		{"decimal(38,0)", "-9223372036854775809", "-9223372036854775809", ""},
		{"decimal(4,2)", "1.005", "", "after the point"},
		{"decimal(4,2)", "100", "", "before the point"},
		{"decimal(4,2)", "1e1", "", "not a decimal"},
		{"decimal(4,2)", "1.", "", "not a decimal"},
		{"decimal(4,2)", "--1", "", "not a decimal"},
		{"decimal(4,2)", "", "", "not a decimal"},
		{"int32", "2147483648", "", "int32"},
		{"uuid", "ABCDEF00-0000-0000-0000-00000000000A", "abcdef00-0000-0000-0000-00000000000a", ""},
		{"uuid", "abc", "", "not a UUID"},
		{"text(2)", "😀😀", "😀😀", ""},
		{"text(2)", "abc", "", "more than 2 characters"},
		{"text", "a\x00", "", "code 0"},
		{"date", "0001-01-01", "0001-01-01", ""},
		{"timestamp", "2026-03-01T10:00:00+01:00", "2026-03-01T09:00:00.000000Z", ""},
	} {
		kind, err := schema.Parse(c.kind)
		require.NoError(t, err)
		v, err := schema.ParseValue(c.text, &kind)
		if c.refusal != "" {
			require.ErrorContains(t, err, c.refusal, c.text)
			continue
		}
		require.NoError(t, err, c.text)
		require.Equal(t, c.want, v.Format(&kind))
	}
}
