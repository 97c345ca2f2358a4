package spelling

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
)

// MySQL cuts off a line break or a tab, as it does a space.
func TestAColumnCutsAnyTrailingWhitespaceForWhichItHasNoRoom(t *testing.T) {
	c := Column{Column: sqlcatalog.Column{Length: 4}}
	for key, cut := range map[string]bool{"abcd ": true, "abcd\n": true, "abcd\t": true, "äbc\n": false, "abcde": false} {
		require.Equal(t, cut, c.Cuts(key), "%q", key)
	}
}
