package options_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/options"
)

func TestOneErrorListsAllMistakes(t *testing.T) {
	unset, low, high, wait, key := 0, 3, 11, time.Second, ""
	var m options.Mistakes
	options.Between(&m, "Unset", &unset, 7, 1, 10)
	require.NoError(t, m.Err("test options"))
	require.Equal(t, 7, unset)

	options.Between(&m, "Low", &low, 7, 4, 10)
	options.Between(&m, "High", &high, 7, 4, 10)
	options.AtLeast(&m, "Wait", &wait, time.Minute, 2*time.Second)
	m.Want(key != "", "Key is not set")
	require.EqualError(t, m.Err("test options"), `test options: Low is 3: want 4 to 10
High is 11: want 4 to 10
Wait is 1s: want at least 2s
Key is not set`)
}
