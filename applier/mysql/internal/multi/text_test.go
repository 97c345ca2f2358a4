package multi

import (
	"database/sql/driver"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyUnambiguousTextsAreJoined(t *testing.T) {
	for text, placeholders := range map[string]int{
		"-- name: Debit :exec\nUPDATE t SET n = n - ? WHERE id = ?;\n":         2,
		"UPDATE t SET s = 'a;?\\'' WHERE `;?` = ? # it's ?":                    1,
		`UPDATE t SET s = "a;" /* ; ' ? */ WHERE j->>'$.a[0]' = ? -- end`:      1,
		`UPDATE /*+ NO_ICP(t) */ /*!50000 IGNORE */ t SET a$b = "\n\\", c = ?`: 1,
	} {
		s, single := Parse(text)
		require.True(t, single, text)
		require.Equal(t, placeholders, s.Placeholders, text)
		require.False(t, MayBeSeveral(text, []driver.NamedValue{{Value: ";"}}), text)
	}

	for _, text := range []string{
		"DELETE FROM t; COMMIT", "DO 'a", "DO `a", "DO 1 /* a", `DO "a\"", ?`, "DO 1 /*!50000 , ? */", "DO /*+ ' */ ?", "DO /*/ ? */ 1",
		"DO 1 --\x01 ?", "DO [a'] ?, ']'", "DO $$'$$, ?, '", "DO 1 # \x00 ?",
	} {
		_, single := Parse(text)
		require.False(t, single, text)
		require.True(t, MayBeSeveral(text, []driver.NamedValue{{Value: []byte(";")}}), text)
	}
}
