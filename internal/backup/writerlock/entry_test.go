package writerlock

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEachRefusalNamesItsToken(t *testing.T) {
	folder := &Lock{dir: "/log"}
	database := entry{Token: tokenOf("database")}

	require.Equal(t, folder.token(""), TokenIn(folder.refusal(entry{}).Error()))
	require.Equal(t, database.Token, TokenIn(database.refusedBy(entry{}).Error()))
	require.Empty(t, TokenIn(ErrOtherWriter.Error()))
}
