package xslices

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func even(n int) bool { return n%2 == 0 }

func TestResultsKeepTheOrderAndLeaveTheInputAlone(t *testing.T) {
	all := []int{3, 4, 1, 2}
	require.Equal(t, "3, 4, 1, 2", Join(all, ", ", strconv.Itoa))
	require.Equal(t, 4, Find(all, even))
	require.Same(t, &all[1], FindPointer(all, even))
	require.Equal(t, []int{3, 4, 1, 2, 6, 5}, AppendNew(all, 6, 1, 5, 6))
	require.Equal(t, []int{3, 4, 1, 2}, all)
}

func TestNoMatchGivesTheZeroValue(t *testing.T) {
	require.Zero(t, Find([]int{1}, even))
	require.Nil(t, FindPointer([]int{1}, even))
}
