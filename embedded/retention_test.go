package embedded_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// retained is a log with one partition on the disk, and a client.
type retained struct {
	*waltz.Client
	t    *testing.T
	log  *embedded.Waltz
	said lines
}

func openRetained(t *testing.T, o embedded.Options) *retained {
	t.Helper()
	r := &retained{t: t}
	o.Logger = slog.New(slog.NewTextHandler(&r.said, nil))
	o.Storage.JournalFileBytes = 1 << 20
	r.log = open(t, o)
	scheme := waltz.Scheme{Name: "file", Open: func(context.Context, *url.URL) (waltz.Transport, error) { return r.log.Transport(), nil }}
	var err error
	r.Client, err = waltz.Dial(t.Context(), "file:///log", waltz.Options{Schemes: []waltz.Scheme{scheme}})
	require.NoError(t, err)
	t.Cleanup(r.close)
	return r
}

func (r *retained) close() { require.NoError(r.t, r.Close()) }

// dataOf returns the 64 KiB of a transaction.
func dataOf(id waltz.ID) []byte { return bytes.Repeat(fmt.Appendf(nil, "%8d", id), 8<<10) }

func (r *retained) bounds() waltz.Bounds {
	b, err := r.Bounds(r.t.Context(), 0)
	require.NoError(r.t, err)
	return b
}

func (r *retained) add(count int) {
	next := r.bounds().HighWaterMark + 1
	for i := range waltz.ID(count) {
		_, err := r.Append(r.t.Context(), 0, waltz.Transaction{Data: dataOf(next + i)})
		require.NoError(r.t, err)
	}
}

func (r *retained) until(what string, is func() bool) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), 2*time.Minute)
	defer cancel()
	err := process.Until(ctx, nil, func(context.Context) error {
		if !is() {
			return errors.New("still waiting for " + what)
		}
		return nil
	})
	require.NoError(r.t, err, r.said.String())
}

// trim appends three times the retention of 1 MiB, and waits until the older transactions are trimmed.
func (r *retained) trim() {
	r.t.Helper()
	last := r.bounds().HighWaterMark
	r.add(48)
	r.until("the local start to rise", func() bool { return r.bounds().LocalStart > last+1 })
}

func (r *retained) says(text string) {
	r.t.Helper()
	r.until(text, func() bool { return strings.Contains(r.said.String(), text) })
}

func (r *retained) requireWhole() {
	r.t.Helper()
	last := r.bounds().HighWaterMark
	next := waltz.ID(0)
	for c, err := range r.Read(r.t.Context(), 0, 0, last) {
		require.NoError(r.t, err)
		require.True(r.t, bytes.Equal(dataOf(next), c.Data), "transaction %d", next)
		next++
	}
	require.Equal(r.t, last+1, next)
}

func archived(t *testing.T, dir string) int64 {
	t.Helper()
	b, err := backup.Open(t.Context(), objectstore.Folder(dir))
	require.NoError(t, err)
	records, _ := b.Size()
	return records
}

func TestCloseCopiesTheRestToTheArchive(t *testing.T) {
	dir := t.TempDir()
	archive := t.TempDir()
	for round, o := range []embedded.Options{{Dir: dir, Retention: "7d", Archive: archive}, {Dir: dir}} {
		r := openRetained(t, o)
		require.Equal(t, 7*24*time.Hour, r.log.Retention().Age)
		r.add(1)
		r.close()
		require.EqualValues(t, round+1, archived(t, archive))
	}
}

// An empty folder may be a disk that is not mounted.
func TestAVanishedArchiveIsNotBegunAgain(t *testing.T) {
	o := embedded.Options{Dir: t.TempDir(), Retention: "1MiB", Archive: filepath.Join(t.TempDir(), "archive")}
	openRetained(t, o).close()
	require.NoError(t, os.Rename(o.Archive, o.Archive+".away"))
	r := openRetained(t, o)
	r.add(1)
	r.close()
	require.Contains(t, r.said.String(), "mount its disk")
	require.NoDirExists(t, o.Archive)

	require.NoError(t, os.Rename(o.Archive+".away", o.Archive))
	openRetained(t, o).close()
	require.EqualValues(t, 1, archived(t, o.Archive))
}

func TestRetentionInAnAddress(t *testing.T) {
	dial := func(dir, query string) error {
		c, err := waltz.Dial(t.Context(), "file://"+dir+"?"+query, waltz.Options{Schemes: []waltz.Scheme{embedded.Scheme}})
		if err != nil {
			return err
		}
		return c.Close()
	}
	dir := filepath.Join(t.TempDir(), "log")
	for query, why := range map[string]string{
		"retention=7":                          "a retention is a size",
		"prune-after=-1h":                      "parameter prune-after",
		"retention=7d&archive=":                "want one value",
		"retention=7d&archive=/a;b":            "malformed",
		"retention=7d&archiv=/a":               "parameter archiv",
		"retention=3MiB&partitions=4":          "too small",
		"retention=7d&archive=" + dir + "/a":   "inside each other",
		"retention=7d&archive=s3://bucket/log": "embedded/s3archive",
	} {
		require.ErrorContains(t, dial(dir, query), why)
	}
	_, err := embedded.Open(t.Context(), embedded.Options{Dir: dir, Mode: embedded.OpenExisting})
	require.ErrorAs(t, err, new(*embedded.NoLogError), "a mistake creates no log")

	require.NoError(t, dial(dir, ""))
	require.ErrorContains(t, dial(dir, "retention=7d"), "only a new log can have one")
	archive := t.TempDir()
	require.NoError(t, dial(dir, "retention=7d&archive="+archive))
	require.Zero(t, archived(t, archive))
}

func TestALogOutlivesItsArchives(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	dir := t.TempDir()
	at := func(archive string) embedded.Options {
		return embedded.Options{Dir: filepath.Join(dir, "log"), Retention: "1MiB", Archive: filepath.Join(dir, archive)}
	}
	r := openRetained(t, at("first"))
	r.trim()
	r.requireWhole()

	// The archive is away for a while.
	require.NoError(t, os.Rename(at("first").Archive, at("away").Archive))
	r.add(48)
	r.says("trying again")
	require.NoError(t, os.Rename(at("away").Archive, at("first").Archive))
	r.trim()
	r.close()

	require.NoError(t, os.Rename(at("first").Archive, at("moved").Archive))
	r = openRetained(t, at("moved"))
	require.Empty(t, r.log.Retention().Earlier)
	r.requireWhole()
	r.close()
	copyOfMetadata := filepath.Join(dir, "copy")
	require.NoError(t, os.CopyFS(copyOfMetadata, os.DirFS(filepath.Join(dir, "log", "metadata"))))

	r = openRetained(t, at("second"))
	require.Len(t, r.log.Retention().Earlier, 1)
	r.trim()
	r.requireWhole()
	r.close()

	// The storage knows the archive that an old copy of the metadata has missed.
	require.NoError(t, os.RemoveAll(filepath.Join(dir, "log", "metadata")))
	require.NoError(t, os.Rename(copyOfMetadata, filepath.Join(dir, "log", "metadata")))
	r = openRetained(t, embedded.Options{Dir: filepath.Join(dir, "log")})
	require.Equal(t, at("second").Archive, r.log.Retention().Archive)
	r.requireWhole()
	r.close()

	require.NoError(t, os.RemoveAll(filepath.Join(dir, "log", "storage")))
	_, err := embedded.Open(t.Context(), embedded.Options{Dir: filepath.Join(dir, "log"), AcceptLoss: true})
	require.ErrorContains(t, err, "waltz restore --from "+at("second").Archive)
}

func TestALogWithoutAnArchiveDiscards(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	dir := t.TempDir()
	r := openRetained(t, embedded.Options{Dir: dir, Retention: "1MiB"})
	r.says("DELETED")
	r.trim()
	r.close()

	r = openRetained(t, embedded.Options{Dir: dir})
	r.says("DELETED")
	_, err := r.Fetch(t.Context(), 0, []waltz.ID{0})
	require.ErrorIs(t, err, waltz.ErrTrimmed)
	r.close()

	require.NoError(t, os.RemoveAll(filepath.Join(dir, "storage")))
	r = openRetained(t, embedded.Options{Dir: dir, AcceptLoss: true})
	r.add(1)
}
