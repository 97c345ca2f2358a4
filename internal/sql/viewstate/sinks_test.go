package viewstate_test

import (
	"database/sql"
	"testing"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

func TestTheStampIsReadBackFromAFingerprint(t *testing.T) {
	for stamp, stored := range map[string]string{"": "f00d", viewstate.NoPlan: "f00d+none", "ab12-": "f00d+ab12-"} {
		require.Equal(t, stored, viewstate.JoinStamp("f00d", stamp))
		fingerprint, got := viewstate.SplitStamp(stored)
		require.Equal(t, "f00d", fingerprint)
		require.Equal(t, stamp, got)
	}
}

func TestAPauseAndAFenceDontChangeEachOther(t *testing.T) {
	db, err := sql.Open("sqlite", ":memory:")
	require.NoError(t, err)
	defer db.Close()
	for bit, other := range map[viewstate.PauseBit]viewstate.PauseBit{viewstate.Paused: viewstate.Fenced, viewstate.Fenced: viewstate.Paused} {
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
