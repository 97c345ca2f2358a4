package config

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFilesAsEditorsSaveThem(t *testing.T) {
	for _, text := range []string{
		"\ufeffpartitions: 4\n", "# one\rpartitions: 4\r", "db: &n 4\npartitions: *n\n", "<<: { partitions: 4 }",
	} {
		f := flags()
		require.NoError(t, f.Parse([]string{"--config", write(t, text)}))
		_, err := Load(f)
		require.NoError(t, err, text)
		require.Equal(t, "4", values(f)["partitions"], text)
	}
	for text, says := range map[string]string{
		"# one\r\n# two\r\nnonsense: 4\r\n": `:3:1: unknown key "nonsense"`,
		"db: /var/K\xf6ln\n":                ":1:1: this is not UTF-8",
		"partitions: 4\n# Gr\xf6\xdfe\n":    ":2:1: this is not UTF-8",
	} {
		f := flags()
		require.NoError(t, f.Parse([]string{"--config", write(t, text)}))
		_, err := Load(f)
		require.ErrorContains(t, err, says)
	}
}
