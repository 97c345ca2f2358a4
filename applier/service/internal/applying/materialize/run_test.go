package materialize

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/matview/fill"
)

func TestAnotherInstanceIsNoFailure(t *testing.T) {
	require.NoError(t, new(keeper).reportable(fill.ErrBusy))
	require.NoError(t, new(keeper).reportable(fill.ErrOvertaken))
}
