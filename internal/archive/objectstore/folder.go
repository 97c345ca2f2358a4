package objectstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/waltz-log/waltz/internal/base/atomicfile"
	"github.com/waltz-log/waltz/internal/base/vfs"
)

const (
	partialDir    = "partial" // has the files that are being written
	partialPrefix = "waltz-"
	// partialAge is the age from which a partial file counts as left by a killed process. If its writer
	// lives after all, that write fails and is repeated.
	partialAge = 10 * time.Minute
	// publishTries is how often a write makes its folder. Deletes remove that while it is empty.
	publishTries = 20
)

// Folder returns the store in a folder. The first write creates the folder, unless the store has seen
// it before: then it was moved, or its disk is away.
func Folder(dir string) Store { return &folder{dir: filepath.Clean(dir)} }

type folder struct {
	dir  string
	seen atomic.Bool // the folder has existed

	mu    sync.Mutex
	swept time.Time
}

func (f *folder) String() string { return f.dir }

func (f *folder) Get(ctx context.Context, name string) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	data, err := os.ReadFile(filepath.Join(f.dir, name))
	if err == nil {
		f.seen.Store(true)
	}
	return data, err
}

func (f *folder) GetRange(ctx context.Context, name string, offset int64, buf []byte) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	file, err := os.Open(filepath.Join(f.dir, name))
	if err != nil {
		return err
	}
	defer file.Close()
	if _, err = file.ReadAt(buf, offset); errors.Is(err, io.EOF) {
		return ErrShort
	}
	return err
}

func (f *folder) List(ctx context.Context, dir, after string, limit int) ([]string, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	children, err := f.children(dir)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, name := range children {
		switch isDir := strings.HasSuffix(name, "/"); {
		case len(names) == limit:
			return names, nil
		case !isDir && name > after:
			names = append(names, name)
		case isDir && (name > after || strings.HasPrefix(after, name)):
			inner, err := f.List(ctx, name, after, limit-len(names))
			if err != nil {
				return nil, err
			}
			names = append(names, inner...)
		}
	}
	return names, nil
}

// children returns the sorted names of what is directly in dir. Those of folders end with a slash.
func (f *folder) children(dir string) ([]string, error) {
	entries, err := os.ReadDir(filepath.Join(f.dir, dir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		switch name := dir + e.Name(); {
		case name == partialDir:
		case e.IsDir():
			names = append(names, name+"/")
		default:
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, nil
}

func (f *folder) Delete(ctx context.Context, name string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	path := filepath.Join(f.dir, name)
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if dir := filepath.Dir(path); dir != f.dir {
		_ = syscall.Rmdir(dir) // it fails while the folder has other objects
	}
	return nil
}

func (f *folder) Create(ctx context.Context, name string, data []byte) error {
	return f.write(ctx, name, data, func(partial, path string) error {
		err := os.Link(partial, path) // unlike a rename, it fails if the name is taken
		if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, fs.ErrPermission) {
			return fmt.Errorf("%w: the folder must be writable, and its file system must have hard links", err)
		}
		return err
	})
}

func (f *folder) Replace(ctx context.Context, name string, data []byte) error {
	return f.write(ctx, name, data, os.Rename)
}

// write makes a durable file, and then lets publish give it its name.
func (f *folder) write(ctx context.Context, name string, data []byte, publish func(partial, path string) error) error {
	path, partials := filepath.Join(f.dir, name), filepath.Join(f.dir, partialDir)
	if err := errors.Join(ctx.Err(), f.makeDir(partials)); err != nil {
		return err
	}
	f.seen.Store(true)
	f.sweep(partials)
	file, err := os.CreateTemp(partials, partialPrefix)
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(file.Name()) }() // if it stays, sweep removes it
	return atomicfile.Publish(file, path, data, func(partial, path string) (err error) {
		for range publishTries {
			if err = f.makeDir(filepath.Dir(path)); err == nil {
				err = publish(partial, path)
			}
			if !errors.Is(err, fs.ErrNotExist) {
				break
			}
		}
		return err
	})
}

// makeDir makes a folder and its parents, durably.
func (f *folder) makeDir(dir string) error {
	_, err := os.Stat(dir)
	parent := filepath.Dir(dir)
	if !errors.Is(err, fs.ErrNotExist) || parent == dir {
		return err
	}
	if dir == f.dir && f.seen.Load() {
		return fmt.Errorf("the folder %s is gone: mount its disk, or move it back", dir)
	}
	if err := f.makeDir(parent); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o750); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return vfs.OS{}.SyncDir(parent)
}

// sweep removes the files that killed processes have left. They only take space, so it ignores errors.
func (f *folder) sweep(partials string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.swept) < partialAge {
		return
	}
	f.swept = time.Now()
	entries, _ := os.ReadDir(partials)
	for _, e := range entries {
		if info, err := e.Info(); err == nil && strings.HasPrefix(e.Name(), partialPrefix) && time.Since(info.ModTime()) > partialAge {
			_ = os.Remove(filepath.Join(partials, e.Name()))
		}
	}
}
