package health

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/retry"
)

func TestMissingKeysFailTheStatus(t *testing.T) {
	require.Equal(t, Bad, retrying("", retry.Failure{Job: "find all keys of personal data"}).Level)
	require.Equal(t, Bad, retrying("", retry.Failure{Job: "destroy the keys of erased people"}).Level)
	require.Equal(t, Bad, retrying("", retry.Failure{Job: "open any personal data"}).Level)
	require.Equal(t, Warn, retrying("", retry.Failure{Job: "fill an index"}).Level)
}
