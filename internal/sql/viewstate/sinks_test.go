package viewstate

import (
	"database/sql"
	"testing"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"
)

func TestTheStampIsReadBackFromAFingerprint(t *testing.T) {
	for stamp, stored := range map[string]string{"": "f00d", NoPlan: "f00d+none", "ab12-": "f00d+ab12-"} {
		require.Equal(t, stored, JoinStamp("f00d", stamp))
		fingerprint, got := SplitStamp(stored)
		require.Equal(t, "f00d", fingerprint)
		require.Equal(t, stamp, got)
	}
}

func TestAPauseAndAFenceDontChangeEachOther(t *testing.T) {
	db, err := sql.Open("sqlite", ":memory:")
	require.NoError(t, err)
	defer db.Close()
	for bit, other := range map[PauseBit]PauseBit{Paused: Fenced, Fenced: Paused} {
		for before := range int64(4) {
			for _, on := range []bool{false, true} {
				var after int64
				require.NoError(t, db.QueryRow("SELECT "+bit.Set(on)+" FROM (SELECT ? AS paused)", before).Scan(&after))
				require.Equal(t, on, bit.In(after))
				require.Equal(t, other.In(before), other.In(after))
			}
		}
	}
}
