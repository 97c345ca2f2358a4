package retention_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/backup/retention"
	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// trimmedLog returns a log whose partition 1 starts at 12, and its archive with three packs.
func trimmedLog(t *testing.T) (l *testLog, archive string) {
	archive = t.TempDir()
	l = newLog(t, retention.Request{Limit: "1d", Archive: archive})
	_, err := backup.OpenWriter(t.Context(), objectstore.Folder(archive), backup.Manifest{ClusterKey: l.Cluster.Key, Partitions: 2, Packs: true})
	require.NoError(t, err)
	for first := txn.ID(0); first < 12; first += 4 {
		l.pack(archive, first, first+3, stamp)
	}
	l.trim(12)
	return l, archive
}

func copyOf(t *testing.T, archive string) string {
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(archive)))
	return dir
}

// packFile returns the file of a pack of trimmedLog.
func packFile(t *testing.T, archive string, i int) string {
	all, err := filepath.Glob(filepath.Join(archive, "packs/*/1/data/*/*"))
	require.NoError(t, err)
	return all[i]
}

func TestAnEarlierArchiveStaysUntilThePresentOneHasAll(t *testing.T) {
	for name, harm := range map[string]func(string) error{
		"missing":   os.Remove,
		"cut short": func(file string) error { return os.Truncate(file, 100) },
	} {
		t.Run(name, func(t *testing.T) {
			l, old := trimmedLog(t)
			holey := copyOf(t, old)
			require.NoError(t, harm(packFile(t, holey, 1)))
			require.Len(t, l.change(retention.Request{Archive: holey}).Earlier, 1)
			l.refuses(retention.Request{DropEarlier: true}, retention.ErrRefused, "transaction 7 of partition 1 is missing")
			require.Error(t, l.NeedsEarlier(t.Context()))

			l.pack(holey, 4, 7, stamp)
			require.NoError(t, l.NeedsEarlier(t.Context()))
			require.Empty(t, l.change(retention.Request{DropEarlier: true}).Earlier)
		})
	}
}

func TestThePresentArchiveIsNoEarlierOne(t *testing.T) {
	l, old := trimmedLog(t)
	l.change(retention.Request{Archive: t.TempDir()})
	require.Empty(t, l.change(retention.Request{Archive: old}).Earlier)
}

func TestAnEarlierArchiveMoves(t *testing.T) {
	l, old := trimmedLog(t)
	l.change(retention.Request{Archive: t.TempDir()})
	l.refuses(retention.Request{Earlier: t.TempDir()}, retention.ErrRefused, "not at the new address")
	holey := copyOf(t, old)
	require.NoError(t, os.Remove(packFile(t, holey, 1)))
	l.refuses(retention.Request{Earlier: holey}, retention.ErrRefused, "not a whole copy")

	moved := copyOf(t, old)
	require.Equal(t, moved, l.change(retention.Request{Earlier: moved}).Earlier[0].Address)
	require.NoError(t, os.RemoveAll(moved))
	require.Equal(t, holey, l.change(retention.Request{Earlier: holey}).Earlier[0].Address, "it is all that is left")
}

func TestALossIsAcceptedByItsNumber(t *testing.T) {
	l, old := trimmedLog(t)
	next := t.TempDir()
	l.refuses(retention.Request{Archive: next, LossMax: 99}, retention.ErrRefused, "no loss to accept")

	data, err := os.ReadFile(packFile(t, old, 1))
	require.NoError(t, err)
	data[100] ^= 1
	require.NoError(t, os.WriteFile(packFile(t, old, 1), data, 0o600))
	l.refuses(retention.Request{LossMax: 99}, retention.ErrRefused, "a new, empty archive")
	l.refuses(retention.Request{Archive: next, LossMax: 7}, retention.ErrRefused, "--accept-archive-loss 8")
	got := l.change(retention.Request{Archive: next, LossMax: 8})
	require.Equal(t, []txn.ID{0, 8}, got.First)
	require.Len(t, got.Earlier, 1, "it has the pack above the damage")
	require.False(t, got.Discard)

	require.NoError(t, os.RemoveAll(old))
	l.refuses(retention.Request{Archive: next, LossMax: 8}, retention.ErrRefused, "leave that option out")
	got = l.change(retention.Request{Archive: t.TempDir(), LossMax: 4})
	require.Equal(t, []txn.ID{0, 12}, got.First)
	require.Empty(t, got.Earlier)
}

func TestAnUnexpandedTildeIsRefused(t *testing.T) {
	newLog(t, retention.Request{}).refuses(retention.Request{Archive: "~/archive"}, retention.ErrInvalid, "write the whole path")
}

// headAway is a store whose packs can be read, but whose backup can't be opened.
type headAway struct{ objectstore.Store }

func (s headAway) Get(ctx context.Context, name string) ([]byte, error) {
	if !strings.HasPrefix(name, "packs") {
		return nil, errors.New("slow down")
	}
	return s.Store.Get(ctx, name)
}

func TestOnlyTheHolesAreGivenUp(t *testing.T) {
	l, old := trimmedLog(t)
	var told hole.List
	accept := retention.Request{LossMax: 3, AllowHoles: true, Review: new(retention.Review(func(lost hole.List) { told = lost }))}
	l.refuses(accept, retention.ErrRefused, "no loss to accept")

	away := filepath.Join(t.TempDir(), "away")
	require.NoError(t, os.Rename(old, away))
	l.refuses(accept, retention.ErrRefused, "unreachable")
	require.NoError(t, os.Rename(away, old))

	require.NoError(t, os.Remove(packFile(t, old, 1)))
	l.refuses(retention.Request{Archive: t.TempDir(), LossMax: 1}, retention.ErrRefused, "Only 4 of these")
	l.refuses(accept, retention.ErrRefused, "--accept-archive-loss 4")
	require.Equal(t, hole.List{hole.Of(1, 4, 7)}, told)
	accept.LossMax = 4
	l.Open = func(address string) (objectstore.Store, error) { return headAway{objectstore.Folder(address)}, nil }
	l.refuses(accept, retention.ErrRefused, "slow down")
	l.Open = objectstore.Open
	got := l.change(accept)
	require.Equal(t, told, got.Holes)
	require.Nil(t, got.First)
	l.refuses(accept, retention.ErrRefused, "no loss to accept")

	next := t.TempDir()
	l.change(retention.Request{Archive: next})
	l.pack(next, 8, 11, stamp)
	l.refuses(retention.Request{DropEarlier: true}, retention.ErrRefused, "transaction 3 of partition 1")
	l.pack(next, 0, 3, stamp)
	require.Empty(t, l.change(retention.Request{DropEarlier: true}).Earlier)
}
