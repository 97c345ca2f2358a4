package verify

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/sqlcases"
)

func TestCommentsStringsAndNames(t *testing.T) {
	for _, d := range sqlcases.Dialects() {
		for _, c := range sqlcases.Of(d) {
			var got []string
			for _, token := range lex(d, c.SQL()) {
				got = append(got, token.text)
			}
			require.Equal(t, c.Tokens(), got, "%s: %q", d, c.SQL())
		}
	}
}
