package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestThePathOfASinkFileMayHaveAnyCharacter(t *testing.T) {
	t.Parallel()
	const sink = "sink: s\ntarget: sqlite:///var/tmp/s.db\nsource: { record: { a: int64 } }\nviews: [{ table: t, key: { a: d.a }, count: n }]\n"
	for _, name := range []string{"My Reports.yaml", "ada@work #2 100%.yaml", "year=2026 10:30.yaml"} {
		file := filepath.Join(t.TempDir(), name)
		require.NoError(t, os.WriteFile(file, []byte(sink), 0o600))
		_, stderr, code := runHere([]string{"sink", "lint", file})
		require.Zero(t, code, stderr)
	}
	stdout, stderr, code := runHere([]string{"sink", "lint", "My Reports/missing.yaml"})
	require.Equal(t, 1, code)
	require.Contains(t, stdout+stderr, "My Reports/missing.yaml: no such file")

	for _, address := range []string{"postgres://u:S3cret@h/db", "u:S3cret@tcp(h)/db", "host=h password=S3cret"} {
		stdout, stderr, code := runHere([]string{"sink", "lint", address})
		require.Equal(t, 2, code)
		require.NotContains(t, stdout+stderr, "S3cret")
	}
}
