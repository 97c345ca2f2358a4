package service

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// withPartitions changes only the address of a log that Dial can create.
func TestWithPartitions(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]string{
		"waltz://10.0.0.1:7171,10.0.0.2:7171": "waltz://10.0.0.1:7171,10.0.0.2:7171",
		"file:///tmp/log":                     "file:///tmp/log?partitions=4",
		"nonsense":                            "nonsense",
		"postgres://a:1,b/app?schema=books":   "postgres://a:1,b/app?partitions=4&schema=books",
		"file:///tmp/log?%zz":                 "file:///tmp/log?%zz", // the client says what is wrong
	} {
		require.Equal(t, want, withPartitions(address, 4))
	}
}
