package embedded_test

import (
	"bytes"
	"errors"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/waltz"
)

// holder is a reader that says what it still needs.
type holder struct{ atomic.Int64 }

func (h *holder) hold(waltz.Partition) waltz.ID { return waltz.ID(h.Load()) }

func holdNothing(waltz.Partition) waltz.ID { return math.MaxInt64 }

// heldAt waits until only the hold keeps the local start at an ID.
func (r *retained) heldAt(id waltz.ID) {
	r.t.Helper()
	r.until("the hold", func() bool {
		return r.log.Server().Stats().Partitions[0].Trim.WaitsFor == "held" && r.bounds().LocalStart >= id
	})
	require.Equal(r.t, id, r.bounds().LocalStart)
}

// contentOf returns the bytes of all files in a folder, or false if a file has vanished meanwhile.
func contentOf(t *testing.T, dir string) (all []byte, whole bool) {
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || e.Name() == "LOCK" { // closing that file may release the lock
			return err
		}
		data, err := os.ReadFile(path)
		all = append(all, data...)
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil, false
	}
	require.NoError(t, err)
	return all, true
}

func TestTheLowestHoldLimitsTrimmingAlsoForOtherPrograms(t *testing.T) {
	t.Parallel()
	var slow holder
	o := embedded.CaptureOptions(holdNothing, slow.hold)
	o.Dir = t.TempDir()
	o.Retention = "1MiB"
	r := openRetained(t, o)
	r.add(64)
	r.heldAt(0)
	slow.Store(5) // nothing is appended any more
	r.heldAt(5)
	r.close()

	r = openRetained(t, embedded.Options{Dir: o.Dir, Retention: "1MiB"})
	r.heldAt(5)
	r.close()

	slow.Store(63)
	r = openRetained(t, o)
	r.until("the retention alone to decide", func() bool { return r.bounds().LocalStart > 40 })
	require.LessOrEqual(t, r.bounds().LocalStart, waltz.ID(48))
}

func TestOnlyNewFoldersAreClosedToOtherUsers(t *testing.T) {
	t.Parallel()
	modeOf := func(path ...string) fs.FileMode {
		info, err := os.Stat(filepath.Join(path...))
		require.NoError(t, err)
		return info.Mode().Perm()
	}
	home := t.TempDir()
	require.NoError(t, os.Chmod(home, 0o755))

	openRetained(t, embedded.Options{Dir: filepath.Join(home, "log")}).close()
	require.EqualValues(t, 0o700, modeOf(home, "log"))

	openRetained(t, embedded.Options{Dir: home}).close()
	require.EqualValues(t, 0o755, modeOf(home))
	require.EqualValues(t, 0o700, modeOf(home, "storage"))
	require.EqualValues(t, 0o700, modeOf(home, "metadata"))

	require.NoError(t, os.Chmod(filepath.Join(home, "storage"), 0o750))
	openRetained(t, embedded.Options{Dir: home}).close()
	require.EqualValues(t, 0o750, modeOf(home, "storage"))
}

func TestOnlyANewLogGetsTheSettingsOfACapture(t *testing.T) {
	t.Parallel()
	retentionIn := func(dir string) metadata.Retention {
		o := embedded.CaptureOptions(holdNothing)
		o.Dir = dir
		r := openRetained(t, o)
		defer r.close()
		require.Equal(t, 1, r.Partitions())
		got := r.log.Retention()
		got.Revision = 0
		return got
	}

	own := t.TempDir()
	require.Equal(t, metadata.Retention{Bytes: 256 << 20, Age: time.Hour, Discard: true}, retentionIn(own))
	openRetained(t, embedded.Options{Dir: own, Retention: "2h"}).close()
	require.Equal(t, metadata.Retention{Age: 2 * time.Hour, Discard: true}, retentionIn(own))

	existing := t.TempDir()
	openRetained(t, embedded.Options{Dir: existing}).close()
	require.Zero(t, retentionIn(existing))
}

func TestTheDiskOfACaptureIsBounded(t *testing.T) {
	t.Parallel()
	o := embedded.CaptureOptions(holdNothing)
	o.Dir = t.TempDir()
	o.Retention = "1MiB,1h"
	r := openRetained(t, o)
	r.trim()   // from now on, segments are small
	r.add(256) // 16 MiB
	r.until("a small folder", func() bool {
		content, whole := contentOf(t, o.Dir)
		return whole && len(content) < 6<<20 // with journal files of 1 MiB
	})
}

func TestTrimmedBytesLeaveTheFolderOfAnIdleCapture(t *testing.T) {
	t.Parallel()
	var reader holder
	var passed atomic.Int64
	o := embedded.CaptureOptions(reader.hold)
	o.Dir = t.TempDir()
	o.Server.Now = func() time.Time { return time.Now().Add(time.Duration(passed.Load())) }
	o.Storage.EraseInterval = time.Second
	r := openRetained(t, o)
	for _, data := range []string{"insert ada@example.org", "delete ada@example.org", "a manifest"} {
		_, err := r.Append(t.Context(), 0, waltz.Transaction{Data: []byte(data)})
		require.NoError(t, err)
	}
	passed.Store(int64(65 * time.Minute))
	r.heldAt(0)
	r.until("a reading of all files that finds the row", func() bool {
		content, whole := contentOf(t, o.Dir)
		return whole && bytes.Contains(content, []byte("ada@example.org"))
	})

	reader.Store(2)
	r.until("the row to leave all files", func() bool {
		content, whole := contentOf(t, o.Dir)
		return whole && !bytes.Contains(content, []byte("ada@example.org")) && bytes.Contains(content, []byte("a manifest"))
	})
}
