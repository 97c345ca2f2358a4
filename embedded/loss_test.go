package embedded_test

import (
	"bytes"
	"context"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/waltz"
)

// lines returns a log as text.
type lines struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

var acceptCommand = regexp.MustCompile(`waltz dev --dir /log --accept-data-loss`)

// follow opens a damaged log as an operator does. The first start says what to do,
// and the second one does it. It returns what the second start says is lost.
func follow(t *testing.T, o embedded.Options) (w *embedded.Waltz, said string) {
	t.Helper()
	told, then := &lines{}, &lines{}
	o.Logger = slog.New(slog.NewTextHandler(told, nil))
	w, err := embedded.Open(t.Context(), o)
	if err == nil {
		require.NotNil(t, w.Damaged())
		require.NoError(t, w.Close(t.Context()))
		require.Regexp(t, acceptCommand, told.String())
	} else {
		require.Regexp(t, acceptCommand, err.Error())
	}
	o.Logger, o.AcceptLoss = slog.New(slog.NewTextHandler(then, nil)), true
	w, err = embedded.Open(t.Context(), o)
	require.NoError(t, err)
	require.Nil(t, w.Damaged())
	return w, then.String()
}

// TestAcceptedLoss follows the printed advice for a partition that is closed because
// of damage. Everything that can be read is served, and the rest is named. The log
// goes on, also after a restart without the flag.
func TestAcceptedLoss(t *testing.T) {
	const written = 6
	for _, c := range []struct {
		name string
		harm func(t *testing.T, mem *vfs.Mem)
		lost string
		left []waltz.ID // of partition 1
	}{
		{"the last transaction", func(t *testing.T, mem *vfs.Mem) { damage(t, mem, "/log/storage/journal", 1, 5) }, "5 to 5", []waltz.ID{0, 1, 2, 3, 4}},
		{"one in the middle", func(t *testing.T, mem *vfs.Mem) { damage(t, mem, "/log/storage/journal", 1, 2) }, "2 to 2", []waltz.ID{0, 1, 3, 4, 5}},
		{"the first one", func(t *testing.T, mem *vfs.Mem) { damage(t, mem, "/log/storage/journal", 1, 0) }, "0 to 0", []waltz.ID{1, 2, 3, 4, 5}},
	} {
		t.Run(c.name, func(t *testing.T) {
			mem := vfs.NewMem()
			o := small(embedded.Options{FS: mem, Partitions: 2})
			o.Storage.JournalFileBytes, o.Storage.FlushBytes = 1<<20, 1<<20 // all of it is in one journal file
			client := dial(t, open(t, o), waltz.Options{})
			for p := range waltz.Partition(2) {
				for i := range waltz.ID(written) {
					_, err := client.Append(t.Context(), p, transaction(p, i, i-1))
					require.NoError(t, err)
				}
			}
			mem = mem.Clone()
			o.FS = mem
			c.harm(t, mem)
			w, said := follow(t, o)
			require.Contains(t, said, "lost=\""+c.lost)
			for range 2 {
				client := dial(t, w, waltz.Options{})
				var left []waltz.ID
				for i := range waltz.ID(written) {
					if got, err := client.Fetch(t.Context(), 1, []waltz.ID{i}); err == nil && bytes.Equal(got[0].Data, transaction(1, i, i-1).Data) {
						left = append(left, i)
					}
				}
				require.Equal(t, c.left, left)
				for p := range waltz.Partition(2) {
					_, err := client.Append(t.Context(), p, waltz.Transaction{})
					require.NoError(t, err)
				}
				require.NoError(t, client.Close())
				require.NoError(t, w.Close(context.Background()))
				o.AcceptLoss = false
				w = open(t, o)
			}
		})
	}
}

// TestAcceptedLossOfTheJournal: without a journal the segments are still there.
func TestAcceptedLossOfTheJournal(t *testing.T) {
	o := tail(t)
	mem := o.FS.(*vfs.Mem)
	names, err := mem.List("/log/storage/journal")
	require.NoError(t, err)
	for _, name := range names {
		if strings.HasSuffix(name, ".journal") {
			require.NoError(t, mem.Remove("/log/storage/journal/"+name))
		}
	}
	w, _ := follow(t, o)
	client := dial(t, w, waltz.Options{})
	for p := range waltz.Partition(2) {
		require.Empty(t, refusedIn(t, client, p))
		id, err := client.Append(t.Context(), p, transaction(p, tailSize, tailSize-1))
		require.NoError(t, err)
		require.Equal(t, waltz.ID(tailSize), id)
	}
	require.NoError(t, client.Close())
	require.NoError(t, w.Close(t.Context()))
}

// TestAcceptedRollBack: a storage that is older than its metadata can be used if the
// operator says so.
func TestAcceptedRollBack(t *testing.T) {
	mem := vfs.NewMem()
	o := small(embedded.Options{FS: mem})
	w := open(t, o)
	appendRaw(t, raw(t, w.Dial), 0, 3)
	require.NoError(t, w.Close(t.Context()))
	removeAll(t, mem, "/log/storage")
	w, said := follow(t, o)
	require.Contains(t, said, "lost=all")
	require.Zero(t, appendRaw(t, raw(t, w.Dial), 0, 1))
	require.NoError(t, w.Close(t.Context()))
}
