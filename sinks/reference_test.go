package sinks

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// The reference page and the schema are those of the code. To write them again, run this test
// with WALTZ_UPDATE=1.
func TestReferenceIsUpToDate(t *testing.T) {
	for path, want := range map[string]string{"../docs/sinks/reference.md": Reference(), "../docs/sink.schema.json": string(Schema())} {
		if os.Getenv("WALTZ_UPDATE") != "" {
			require.NoError(t, os.WriteFile(path, []byte(want), 0o644))
		}
		got, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Equal(t, want, string(got), "%s is out of date", path)
	}
}
