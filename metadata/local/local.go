// Package local is a metadata store for one process. It keeps the metadata in a small file, or only
// in memory for tests. An embedded log uses it. Most programs start with package [txcontext],
// [sinks] or [applier/service].
//
// The file has the whole tree of keys. To change it, the store writes a new file beside
// it, syncs it, renames it to the old name, and syncs the folder. So after a crash at any
// point, there is either the old or the new tree. Changes that come at the same time
// share one new file. So opening 64 partitions takes only a few writes.
//
// Only one process can open the folder at a time. If a write fails because the disk is
// full, the change is refused and nothing has changed. If a sync or the renaming fails,
// nobody knows what is on the disk. Then all calls return [metadata.ErrUnknown] until the
// store is opened again.
//
// Announced keys are kept in memory until their session ends.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
// [sinks]: https://pkg.go.dev/github.com/waltz-log/waltz/sinks
// [txcontext]: https://pkg.go.dev/github.com/waltz-log/waltz/txcontext
package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/metadata"
)

// Options are the options of [Open].
type Options struct {
	FS  vfs.FS // default: the file system of the operating system
	Dir string // folder of the file, required; Open creates it if it does not exist
}

// LockedError is returned if the folder is open already, in this or another process.
type LockedError struct {
	Dir string
	Err error
}

func (e *LockedError) Error() string {
	return fmt.Sprintf("metadata folder %s is in use by %s", e.Dir, vfs.Holder(e.Err))
}

// Unwrap returns the cause.
func (e *LockedError) Unwrap() error { return e.Err }

// Store is one session with a tree of keys. It implements [metadata.Store].
type Store struct {
	tree *tree
	root bool // closing this store closes the tree
}

var _ metadata.Store = (*Store)(nil)

// Open opens the metadata in a folder. If there is no file yet, the tree is empty. Open
// returns a *[LockedError] if the folder is open already, and a *[CorruptError] if the
// file is damaged.
func Open(o Options) (*Store, error) {
	if o.FS == nil {
		o.FS = vfs.OS{}
	}
	if o.Dir == "" {
		return nil, errors.New("open local metadata: the folder is not set")
	}
	if err := makeDir(o.FS, o.Dir); err != nil {
		return nil, fmt.Errorf("open local metadata: %w", err)
	}
	lock, err := o.FS.Lock(path.Join(o.Dir, lockName))
	if errors.Is(err, vfs.ErrLocked) {
		return nil, &LockedError{Dir: o.Dir, Err: err}
	}
	if err != nil {
		return nil, fmt.Errorf("open local metadata: lock folder %s: %w", o.Dir, err)
	}
	f := &file{fs: o.FS, dir: o.Dir}
	entries, err := f.load()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open local metadata: %w", err), lock.Close())
	}
	return newStore(entries, f, lock), nil
}

// NewMemory returns an empty store that keeps everything in memory only.
func NewMemory() *Store { return newStore(map[string]entry{}, nil, nil) }

func newStore(entries map[string]entry, f *file, lock io.Closer) *Store {
	t := &tree{file: f, lock: lock, turn: make(chan struct{}, 1)}
	t.mu.entries = entries
	t.mu.watches = map[*watch]struct{}{}
	t.mu.sessions = map[*Store]struct{}{}
	s := &Store{tree: t, root: true}
	t.mu.sessions[s] = struct{}{}
	return s
}

// Session returns another session with the same tree. The keys that it announces are
// removed when it is closed. Several servers in one process use one session
// each. To close all sessions, close the store that Open or NewMemory returned.
func (s *Store) Session() *Store {
	s.tree.mu.Lock()
	defer s.tree.mu.Unlock()
	n := &Store{tree: s.tree}
	if !s.tree.mu.closed {
		s.tree.mu.sessions[n] = struct{}{}
	}
	return n
}

// Get implements [metadata.Store].
func (s *Store) Get(ctx context.Context, key string) ([]byte, metadata.Version, error) {
	value, version, err := s.tree.get(ctx, s, key)
	return value, version, wrap("get", key, err)
}

// Set implements [metadata.Store].
func (s *Store) Set(ctx context.Context, key string, value []byte, version metadata.Version) (metadata.Version, error) {
	c := &change{key: key, value: append([]byte{}, value...), version: version}
	written, err := s.tree.change(ctx, s, c)
	return written, wrap("set", key, err)
}

// Delete implements [metadata.Store].
func (s *Store) Delete(ctx context.Context, key string, version metadata.Version) error {
	_, err := s.tree.change(ctx, s, &change{key: key, version: version, remove: true})
	return wrap("delete", key, err)
}

// Announce implements [metadata.Store].
func (s *Store) Announce(ctx context.Context, key string, value []byte, version metadata.Version) (<-chan struct{}, error) {
	c := &change{key: key, value: append([]byte{}, value...), version: version, announce: &announcement{owner: s, lost: make(chan struct{})}}
	if _, err := s.tree.change(ctx, s, c); err != nil {
		return nil, wrap("announce", key, err)
	}
	return c.announce.lost, nil
}

// List implements [metadata.Store].
func (s *Store) List(ctx context.Context, key string) ([]string, error) {
	names, err := s.tree.list(ctx, s, key)
	return names, wrap("list", key, err)
}

// Watch implements [metadata.Store].
func (s *Store) Watch(ctx context.Context, key string) (<-chan struct{}, error) {
	c, err := s.tree.watch(ctx, s, key)
	return c, wrap("watch", key, err)
}

// Close ends the session. It may be called more than once.
func (s *Store) Close() error { return s.tree.close(s) }

func wrap(op, key string, err error) error {
	if err == nil {
		return nil
	}
	return &metadata.KeyError{Op: op, Key: key, Err: err}
}
