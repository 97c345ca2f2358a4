package bytesize_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/text/bytesize"
)

func TestShowAndParse(t *testing.T) {
	for text, size := range map[string]int64{"0 B": 0, "1023 B": 1023, "1 KiB": 1 << 10, "256 MiB": 256 << 20, "1.5 GiB": 3 << 29, "2 TiB": 2 << 40} {
		require.Equal(t, text, bytesize.Show(size))
		parsed, err := bytesize.Parse(text)
		require.NoError(t, err)
		require.Equal(t, size, parsed)
	}
	for text, size := range map[string]int64{"4096": 4096, " 8mib ": 8 << 20, "2GB": 2e9, "2kb": 2000, "10B": 10, ".5KiB": 512, "7.": 7} {
		parsed, err := bytesize.Parse(text)
		require.NoError(t, err)
		require.Equal(t, size, parsed)
	}
	for _, text := range []string{"", "MiB", "-1", "10%", "1M", "NaN", "Inf", "1e30", "1MiBKiB", "1,5GiB", "1,024", "90m", "1Gi", "1e6", "4EiB"} {
		_, err := bytesize.Parse(text)
		require.ErrorContains(t, err, "is not a size", text)
	}
}
