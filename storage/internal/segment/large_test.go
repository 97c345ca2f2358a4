package segment

import (
	"bytes"
	"context"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
)

// Large writes go past the page cache of a real file system, small ones through it, and reads go
// through it, too. A read must see every record, also after cuts and after the log was opened
// again.
func TestLargeWritesOnADisk(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	dir := t.TempDir()
	b := &bundle{}
	open := func(end txn.ID) {
		l, err := Open(Config{
			FS: vfs.OS{}, Dir: dir, Cluster: "c", Partition: 4, Bytes: 3 << 20, Files: NewFiles(vfs.OS{}, 4),
			Odd: func(file, why string) { t.Error(file, why) },
		})
		require.NoError(t, err)
		require.NoError(t, l.Cut(end))
		b.l = l
	}
	open(txn.None)
	var want []record.Frame // frames with one record each
	for range 25 {
		last := txn.ID(len(want) - 1)
		switch op := rnd.IntN(8); {
		case op == 0 && len(want) > 0:
			last -= txn.ID(rnd.IntN(len(want)/4 + 1))
			want = want[:last+1]
			require.NoError(t, b.l.Cut(last))
		case op == 1:
			require.NoError(t, b.l.Close())
			b.l.c.Files.Close()
			open(last)
		default:
			for range 1 + rnd.IntN(4) {
				f := frame(txn.ID(len(want)), 1+rnd.IntN(60), rnd.IntN(9000))
				require.NoError(t, b.l.Append(f))
				for ; len(f) > 0; f = f[f.TrustedLen():] {
					want = append(want, f[:f.TrustedLen():f.TrustedLen()])
				}
			}
			require.NoError(t, b.l.Flush())
		}
		last = txn.ID(len(want) - 1)
		require.Equal(t, last, b.l.End())
		first := max(0, last-txn.ID(rnd.IntN(100)))
		f, err := b.l.Read(first, last, 4<<20)
		require.NoError(t, err)
		require.True(t, bytes.HasPrefix(bytes.Join(frames(want[first:]), nil), f))
	}
	require.True(t, bytes.Equal(bytes.Join(frames(want), nil), b.readAll(t, b.l.End(), 1<<20)))
	records, _, err := b.l.Scrub(context.Background(), Pass{Last: b.l.End(), Found: func(err error) { t.Error(err) }})
	require.NoError(t, err)
	require.EqualValues(t, len(want), records)
	require.NoError(t, b.l.Close())
	b.l.c.Files.Close()
}
