package compat

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// sizeRecord has the full size of a file in an archive. The archive lacks the zeros at the file's end, because
// journals consist mostly of those.
const sizeRecord = "WALTZ.size"

// pack writes the folders and regular files below dir into an archive.
func pack(t *testing.T, dir, archive string) {
	var packed bytes.Buffer
	compressor, err := gzip.NewWriterLevel(&packed, gzip.BestCompression)
	require.NoError(t, err)
	w := tar.NewWriter(compressor)

	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		require.NoError(t, err)
		if d.IsDir() {
			return w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: name + "/", Mode: 0o700})
		}
		if !d.Type().IsRegular() {
			return nil
		}

		content := readFile(t, filepath.Join(dir, name))
		records := map[string]string{sizeRecord: strconv.Itoa(len(content))}
		content = bytes.TrimRight(content, "\x00")
		require.NoError(t, w.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(content)), PAXRecords: records}))
		_, err = w.Write(content)
		return err
	}))

	require.NoError(t, w.Close())
	require.NoError(t, compressor.Close())
	require.NoError(t, os.MkdirAll(filepath.Dir(archive), 0o755))
	require.NoError(t, os.WriteFile(archive, packed.Bytes(), 0o644))
}

// unpack puts the files of an archive into dir.
func unpack(t *testing.T, archive, dir string) {
	decompressor, err := gzip.NewReader(bytes.NewReader(readFile(t, archive)))
	require.NoError(t, err)
	r := tar.NewReader(decompressor)

	for {
		header, err := r.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		require.NoError(t, err)

		file := filepath.Join(dir, header.Name)
		if header.Typeflag == tar.TypeDir {
			require.NoError(t, os.MkdirAll(file, 0o700))
			continue
		}

		content, err := io.ReadAll(r)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(file, content, 0o600))
		require.NoError(t, os.Truncate(file, decode[int64](t, header.PAXRecords[sizeRecord])))
	}
}

func readFile(t *testing.T, file string) []byte {
	t.Helper()
	content, err := os.ReadFile(file)
	require.NoError(t, err)
	return content
}
