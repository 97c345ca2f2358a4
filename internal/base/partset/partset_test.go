package partset

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]string{"0": "0", "8, 0 - 3": "0-3,8", "2,1,1-2,4": "1-2,4"} {
		s, err := Parse(text)
		require.NoError(t, err)
		require.Equal(t, want, s.Text())
	}
	for _, text := range []string{"", "-1", "1,", "3-1", "1-", "1-2-3", "all", "0-99999999999"} {
		_, err := Parse(text)
		require.ErrorContains(t, err, "such as 0-3,8", text)
	}
}

func TestNew(t *testing.T) {
	s, err := New([]txn.Partition{2, 0, 1, 1}, 3)
	require.NoError(t, err)
	require.Nil(t, s, "all partitions are no set")
	for _, list := range [][]txn.Partition{{}, {-1}, {0, 3}} {
		_, err := New(list, 3)
		require.Error(t, err)
	}
}
