package notation

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
)

func TestLock(t *testing.T) {
	const a waltz.LockName = "a"
	for text, want := range map[string]waltz.LockID{
		"a:007": a.ID(7), "a:18446744073709551615": a.ID(math.MaxUint64), "a:-2": a.Int(-2),
		"a:-": a.Text("-"), "a:+1": a.Text("+1"), "a:1.5": a.Text("1.5"), "a:b:1": a.Text("b:1"), `a:"7"`: a.Text("7"), `a:""b""`: a.Text(`"b"`),
	} {
		got, err := Lock(text)
		require.NoError(t, err)
		require.Equal(t, want, got, text)
	}
	for _, text := range []string{"", "a", "a:", ":1", `a:"`, "a:18446744073709551616", "a:-9223372036854775809"} {
		_, err := Lock(text)
		require.Error(t, err, text)
	}
}

func TestTime(t *testing.T) {
	now := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	ago, err := Time("1h30m", now)
	require.NoError(t, err)
	require.Equal(t, now.Add(-90*time.Minute), ago)
	at, err := Time("2026-01-31T13:00:00+01:00", now)
	require.NoError(t, err)
	require.True(t, at.Equal(now))
	for text, want := range map[string]time.Duration{"1d": 24 * time.Hour, "1.5d": 36 * time.Hour, "2d30m": 48*time.Hour + 30*time.Minute, "2026-01-30": 36 * time.Hour} {
		at, err := Time(text, now)
		require.NoError(t, err)
		require.Equal(t, want, now.Sub(at), text)
	}
	for _, text := range []string{"", "d", "-1h", "-1d", "1d-1h", "1h2d", "1dd", "9999999d", "2026-02-30", "2026-03-01T10:00:00"} {
		_, err := Time(text, now)
		require.Error(t, err, text)
	}
	_, err = Time("noon", now)
	require.ErrorContains(t, err, "RFC 3339")
}
