package columnlist

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAListIsReadBack(t *testing.T) {
	for _, c := range []struct {
		list    string
		keys    int
		columns []Column
	}{
		{"key (id int64)", 1, []Column{{"id", "int64", ""}}},
		{"key (), n int64", 0, []Column{{"n", "int64", ""}}},
		{"key (z text(9), a decimal(4,2)), key bool?", 2, []Column{{"z", "text(9)", ""}, {"a", "decimal(4,2)", ""}, {"key", "bool?", ""}}},
		{
			"key (id date), a text(80)? as JSON object {{:text b):bool}, b bool, c text as JSON list of object {}:text}", 1,
			[]Column{{"id", "date", ""}, {"a", "text(80)?", "object {{:text b):bool}"}, {"b", "bool", ""}, {"c", "text", "list of object {}:text}"}},
		},
	} {
		require.Equal(t, c.list, Format(c.columns, c.keys))
		require.Equal(t, c.columns, Parse(c.list))
	}
	require.Empty(t, Parse(""))
}
