package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestLicensesOfGoAndOfLinkedModules(t *testing.T) {
	dir := t.TempDir()
	for file, text := range map[string]string{
		"go.mod":         "module program\nrequire example.com/used v1.0.0\nreplace example.com/used => ./used\n",
		"main.go":        "package main\nimport _ \"example.com/used\"\nfunc main() {}\n",
		"used/go.mod":    "module example.com/used\n",
		"used/used.go":   "package used\n",
		"used/LICENSE":   "the terms of used",
		"used/NOTICE.md": "the notice of used",
	} {
		require.NoError(t, os.MkdirAll(filepath.Join(dir, "used"), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600))
	}
	t.Chdir(dir)
	_, err := goCommand(t.Context(), "build", "-o", "program")
	require.NoError(t, err)

	var out bytes.Buffer
	require.NoError(t, run(t.Context(), []string{"program"}, &out))
	for _, want := range []string{"The Go Authors", ": PATENTS", "the terms of used", "the notice of used"} {
		require.Contains(t, out.String(), want)
	}

	require.NoError(t, os.Remove("used/LICENSE"))
	require.ErrorContains(t, run(t.Context(), []string{"program"}, &out), "has no license file")
}

func TestNestedLicensesAreCollectedButNotEnough(t *testing.T) {
	source := fstest.MapFS{
		"license.go":              {Data: []byte("unwanted")},
		"testdata/LICENSE":        {Data: []byte("unwanted")},
		"internal/copied/LICENSE": {Data: []byte("terms of copied code")},
	}
	var text bytes.Buffer
	require.ErrorContains(t, collect(&text, "m@v1", source, true), "m@v1 has no license file")

	source["COPYING.txt"] = &fstest.MapFile{Data: []byte("own terms")}
	require.NoError(t, collect(&text, "m@v1", source, true))
	require.Contains(t, text.String(), "terms of copied code")
	require.NotContains(t, text.String(), "unwanted")
}
