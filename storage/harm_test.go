package storage_test

import (
	"context"
	"fmt"
	"path"
	"runtime"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/storage"
)

// harm damages one file on a disk.
type harm struct {
	name string
	do   func(fsys *vfs.Mem) error
}

// harms returns all ways to damage a file: to cut it at the start of each page, to make
// each page unreadable, and to remove it. Only the long form of the tests uses every page of
// large files.
func harms(t *testing.T, x sample, name string) (all []harm) {
	t.Helper()
	b, err := x.fs.Bytes(name)
	require.NoError(t, err)
	for off := 0; off < len(b); off += block {
		if off > 4*block && off/block%testrun.Size(12, 5, 1) != 0 {
			continue
		}
		all = append(all,
			harm{fmt.Sprintf("%s ends at %d", name, off), func(fsys *vfs.Mem) error { return shorten(fsys, name, int64(off)) }},
			harm{fmt.Sprintf("%s can't be read at %d", name, off), func(fsys *vfs.Mem) error { return fsys.Spoil(name, int64(off)) }})
	}
	return append(all, harm{name + " is missing", func(fsys *vfs.Mem) error {
		if err := fsys.Remove(name); err != nil {
			return err
		}
		return fsys.SyncDir(path.Dir(name))
	}})
}

func shorten(fsys *vfs.Mem, name string, size int64) error {
	f, err := fsys.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Truncate(size); err != nil {
		return err
	}
	return f.Sync()
}

// TestAnyFileHarmed damages one file after the other. The storage must open all the same.
// It must return each record as it was written, or report it as damaged (I1). It must
// also work when it is opened again.
func TestAnyFileHarmed(t *testing.T) {
	x := newSample(t)
	todo := make(chan harm, 16)
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for h := range todo {
				checkHarm(t, x, h)
			}
		})
	}
	n := 0
	for _, name := range allFiles(t, x.fs, dataDir) {
		for _, h := range harms(t, x, name) {
			todo <- h
			n++
		}
	}
	close(todo)
	wg.Wait()
	t.Logf("%d harms", n)
}

func checkHarm(t *testing.T, x sample, h harm) {
	fsys := x.fs.Clone()
	if err := h.do(fsys); err != nil {
		t.Error(h.name, err)
		return
	}
	for _, time := range []string{"", ", opened again"} {
		s, err := storage.Open(context.Background(), x.options(fsys))
		if err != nil {
			t.Errorf("%s%s: %v", h.name, time, err)
			return
		}
		refused := false
		for p, want := range x.want {
			if why := checkServed(s, p, want, x.state[p], &refused); why != "" {
				t.Errorf("%s%s: partition %d: %s", h.name, time, p, why)
			}
		}
		if _, err := s.Scrub(context.Background()); err != nil {
			t.Errorf("%s%s: %v", h.name, time, err)
		}
		if refused && len(s.Damage()) == 0 {
			t.Errorf("%s%s: refused, and nothing is said to be damaged", h.name, time)
		}
		if err := s.Close(); err != nil {
			t.Errorf("%s%s: %v", h.name, time, err)
		}
	}
}

// TestTemporaryReadErrors lets the disk fail for some calls and then work again, beginning at
// each open and each read in turn. The storage may fail. But the disk has lost nothing, so the
// next process must have every record, without the help of another replica.
func TestTemporaryReadErrors(t *testing.T) {
	x := newSample(t)
	use := func(fsys *vfs.Mem) {
		s, err := storage.Open(t.Context(), x.options(fsys))
		if err != nil {
			return
		}
		for p := range x.want {
			_, _ = s.Read(t.Context(), p, 0, 0, 1)
			_, _ = s.Read(t.Context(), p, x.state[p].Last, x.state[p].Last, 1)
		}
		_, _ = s.Scrub(t.Context())
		_ = s.Close()
	}
	counted := x.fs.Clone()
	use(counted)
	for _, op := range []vfs.Op{vfs.OpOpen, vfs.OpRead} {
		for skip := range counted.Count(op) {
			for _, times := range testrun.Size([]int{3}, []int{1, 3, 1000}, []int{1, 2, 3, 4, 5, 8, 13, 21, 34, 55, 1000}) {
				t.Run(fmt.Sprintf("%s %d fails %d times", op, skip, times), func(t *testing.T) {
					fsys := x.fs.Clone()
					fsys.Inject(vfs.Rule{Op: op, Skip: skip, Times: times, Err: syscall.EIO})
					use(fsys)
					fsys.ClearRules()
					s := open(t, x.options(fsys))
					defer s.Close()
					for p, want := range x.want {
						_, err := s.Repair(t.Context(), storage.Repair{Partition: p}, nil)
						require.NoError(t, err)
						require.Equal(t, want, readAll(t, s, p, 1<<20))
					}
				})
			}
		}
	}
}
