package storage_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/storage"
)

// contents returns all files of a disk.
func contents(t *testing.T, fsys *vfs.Mem) map[string]string {
	all := map[string]string{}
	for _, name := range allFiles(t, fsys, "/") {
		b, err := fsys.Bytes(name)
		require.NoError(t, err)
		all[name] = string(b)
	}
	return all
}

// requireAsAtStart checks that an inspection changes nothing, and says what a start and a scrub find.
func requireAsAtStart(t *testing.T, o storage.Options, fsys *vfs.Mem, what string) (torn string, harmless int) {
	before := contents(t, fsys)
	in, err := storage.Inspect(storage.Options{Dir: o.Dir, FS: fsys})
	require.NoError(t, err, what)
	for p := range txn.Partition(10) {
		require.NoError(t, in.Verify(t.Context(), p, func(int64) {}), what)
	}
	seen, err := in.List(t.Context())
	require.NoError(t, err)
	_, torn = in.Journal()
	harmless = len(in.Harmless())
	require.NoError(t, in.Close())
	require.True(t, fmt.Sprint(before) == fmt.Sprint(contents(t, fsys)), "%s: the folder has changed", what)
	require.Zero(t, fsys.OpenFiles())

	o.FS = fsys
	s := open(t, o)
	defer func() { require.NoError(t, s.Close()) }()
	_, err = s.Scrub(t.Context())
	require.NoError(t, err)
	found := s.Replicas()
	require.Len(t, seen, len(found), what)
	for i, want := range found {
		seen[i].Promise.Replica.Start = want.Promise.Replica.Start
		require.Equal(t, want.Promise, seen[i].Promise, what)
		require.Equal(t, want.ClosedBy != nil, seen[i].ClosedBy != nil, what)
		require.Equal(t, len(want.Damage) > 0, len(seen[i].Damage) > 0, "%s: %v, not %v", what, seen[i].Damage, want.Damage)
	}
	return torn, harmless
}

func TestInspectDamagedFolders(t *testing.T) {
	x := newSample(t)
	for _, name := range allFiles(t, x.fs, "/") {
		for i, h := range harms(t, x, name) {
			if i%3 != 0 && h.name != name+" is missing" {
				continue
			}
			fsys := x.fs.Clone()
			require.NoError(t, h.do(fsys))
			requireAsAtStart(t, x.options(fsys), fsys, h.name)
		}
	}
}

// What a crash leaves behind is no damage.
func TestInspectAfterCrashes(t *testing.T) {
	fsys := vfs.NewMem()
	s := open(t, small(fsys))
	m := join(t, s, 0, 1)
	crashes := make(chan *vfs.Mem, 40)
	fsys.SetSyncHook(func(vfs.Op, string) {
		select {
		case crashes <- fsys.CrashClone(uint64(len(crashes))):
		default:
		}
	})
	for len(crashes) < cap(crashes) {
		m.append(9, 1000)
	}
	_, err := storage.Inspect(small(fsys))
	require.ErrorIs(t, err, storage.ErrLocked)
	require.NoError(t, s.Close())
	close(crashes)
	tears := 0
	for left := range crashes {
		torn, harmless := requireAsAtStart(t, small(left), left, "crash")
		require.Zero(t, harmless)
		if torn != "" {
			tears++
		}
	}
	t.Log(tears, "journals were torn")
	_, err = storage.Inspect(storage.Options{Dir: "/nothing", FS: fsys})
	require.ErrorIs(t, err, storage.ErrNoStorage)
}
