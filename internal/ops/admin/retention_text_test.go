package admin_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/ops/admin"
)

func TestRetentionInOneLine(t *testing.T) {
	require.Contains(t, admin.Retention{Discard: true}.String(), "nothing more is trimmed")
	require.Contains(t, admin.Retention{Earlier: []string{"/old"}}.String(), "are read from /old")
}
