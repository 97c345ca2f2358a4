package main

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestVersionFlagPrintsWhatTheCommandPrints(t *testing.T) {
	printed := func(line string) string {
		var out strings.Builder
		require.NoError(t, run(t.Context(), strings.Fields(line), nil, &out, io.Discard), line)
		return out.String()
	}
	require.Equal(t, printed("version"), printed("--version"))
	require.Equal(t, printed("version --output json"), printed("--version --output json"))
	require.Equal(t, printed("version --output json"), printed("-o json --version"))
}
