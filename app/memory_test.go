package app

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

func TestAMemoryLimitLowersOnlyTheDefault(t *testing.T) {
	testrun.Long(t)
	t.Setenv("GOMEMLIMIT", "150MiB") // the default becomes 8 MiB

	for memoryMax, wantMiB := range map[string]string{"0": ` [1-7]$`, "100000000": ` \d\d$`} {
		in := launch(t, "--dir", t.TempDir(), "--memory", memoryMax).ready()

		for id := range 16 {
			in.note(id, strings.Repeat("x", 800_000))
		}

		require.Regexp(t, wantMiB, call("GET", in.url+"/memory", ""))
	}
}
