package verify

import (
	"database/sql"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestALongValueIsShortenedInAMessage(t *testing.T) {
	shown := strings.Repeat("ä", 500)
	row := unmatched{cells: []sql.NullString{{String: shown, Valid: true}, {String: shown + "more", Valid: true}, {}}}

	require.Equal(t, "row a "+shown+", b "+shown+"…, c null is missing", row.describe([]string{"a", "b", "c"}))
}
