package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/waltz-log/waltz/internal/base/atomicfile"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/storage/internal/damage"
	"github.com/waltz-log/waltz/storage/internal/header"
	"github.com/waltz-log/waltz/storage/internal/journal"
)

// The folder of a storage:
//
//	LOCK                 held while a process uses the folder
//	storage              128 bytes: header (package header) with the cluster key and the
//	                     folder's format: 1, or 2 since its first Trim
//	scrub                96 bytes: position of the background scrub; may be lost
//	peers                the other storages, see package host; may be lost
//	journal/             package journal
//	partitions/000007/   package segment; one for each replica
const (
	lockName       = "LOCK"
	headerName     = "storage"
	headerMagic    = "WALTZSTO"
	journalDir     = "journal"
	partitionsDir  = "partitions"
	partitionWidth = 6
)

// folder is the folder of a storage.
type folder struct {
	fs      vfs.FS
	dir     string
	cluster string
	made    sharedSync // of the folder of partitions

	raising sync.Mutex  // held while the format is raised
	trims   atomic.Bool // the header is known to have format 2 on the disk
}

func (f *folder) journal() string { return path.Join(f.dir, journalDir) }

func (f *folder) partition(p txn.Partition) string {
	return path.Join(f.dir, partitionsDir, fmt.Sprintf("%0*d", partitionWidth, p))
}

// enter creates the folder if needed, locks it and checks that it belongs to the right
// cluster. The header is written last. After a crash before that, the next start completes
// the folder. If enter had to repair the header, odd says what was wrong with it.
func (f *folder) enter() (lock io.Closer, odd, err error) {
	if err := f.makeDirs(); err != nil {
		return nil, nil, err
	}
	if lock, err = f.lock(); err != nil {
		return nil, nil, err
	}
	if odd, err = f.checkHeader(); err != nil {
		return nil, nil, errors.Join(fmt.Errorf("storage folder %s: %w", f.dir, err), lock.Close())
	}
	return lock, odd, nil
}

// lock locks the folder for this process. If it is in use, the error wraps ErrLocked.
func (f *folder) lock() (io.Closer, error) {
	lock, err := f.fs.Lock(path.Join(f.dir, lockName))
	switch {
	case errors.Is(err, ErrLocked):
		return nil, &lockedError{f.dir, vfs.Holder(err)}
	case err != nil:
		return nil, fmt.Errorf("lock storage folder %s: %w", f.dir, err)
	}
	return lock, nil
}

func (f *folder) makeDirs() error {
	for _, sub := range []string{journalDir, partitionsDir} {
		if err := f.fs.MkdirAll(path.Join(f.dir, sub)); err != nil {
			return fmt.Errorf("make storage folder: %w", err)
		}
	}
	if err := f.fs.SyncDir(f.dir); err != nil {
		return fmt.Errorf("sync storage folder: %w", err)
	}
	return vfs.SyncParents(f.fs, f.dir)
}

// checkHeader checks that the folder belongs to the right cluster. It writes the header if
// there is none or if it is damaged. In the second case, odd says what was wrong with it.
func (f *folder) checkHeader() (odd, err error) {
	key, odd, err := f.identity()
	switch {
	case err != nil:
		return nil, err
	case key == "":
		return nil, f.writeHeader(false)
	case key != f.cluster:
		return nil, fmt.Errorf("cluster key is %q, not %q: %w", key, f.cluster, header.ErrOtherCluster)
	case odd != nil:
		return odd, f.writeHeader(false)
	}
	return nil, nil
}

// identity returns the key of the cluster that the folder belongs to, or "" if the folder
// is new. If the header is missing or damaged, identity takes the key from the journal,
// and odd says what is wrong with the header.
func (f *folder) identity() (key string, odd, err error) {
	found, err := f.readHeader()
	if key = found.Cluster; key != "" || err != nil && !errors.Is(err, header.ErrDamaged) {
		return key, nil, err
	}
	known, lost := journal.ClusterKey(f.fs, f.journal())
	if known == "" {
		return "", nil, errors.Join(err, lost)
	}
	if err == nil {
		err = errors.New("it is missing")
	}
	return known, err, nil
}

// readHeader returns the header. It is zero if there is none.
func (f *folder) readHeader() (header.Header, error) {
	h, err := f.fs.Open(path.Join(f.dir, headerName))
	if errors.Is(err, fs.ErrNotExist) {
		return header.Header{}, nil
	}
	if err != nil {
		return header.Header{}, err
	}
	defer h.Close() // only read
	b := make([]byte, header.Size)
	if n, err := h.ReadAt(b, 0); n < len(b) {
		return header.Header{}, fmt.Errorf("read %s: %w: %w", headerName, header.ErrDamaged, err)
	}
	return header.Parse(b, headerMagic)
}

func (f *folder) encodeHeader(trims bool) []byte {
	return header.Header{Magic: headerMagic, Cluster: f.cluster, Trims: trims}.Encode(header.Size)
}

// writeHeader replaces the header atomically.
func (f *folder) writeHeader(trims bool) error {
	err := atomicfile.Write(f.fs, path.Join(f.dir, headerName), f.encodeHeader(trims))
	if err == nil {
		return nil
	}
	if atomicfile.FailedAt(err) == atomicfile.SyncFolder {
		err = damage.SyncFailed(err)
	}
	return fmt.Errorf("write %s: %w", headerName, err)
}

func (f *folder) syncDir() error {
	if err := f.fs.SyncDir(f.dir); err != nil {
		return fmt.Errorf("sync storage folder: %w", damage.SyncFailed(err))
	}
	return nil
}

// putHeader writes the header to a file, and syncs and closes the file.
func (f *folder) putHeader(h vfs.File, trims bool) error {
	_, err := h.WriteAt(f.encodeHeader(trims), 0)
	if err == nil {
		err = h.Sync()
	}
	if err = errors.Join(err, h.Close()); err != nil {
		return fmt.Errorf("write %s: %w", headerName, err)
	}
	return nil
}

// raiseFormat gives the folder format 2, durably. After an error it may be called again, because
// it writes the whole header again.
func (f *folder) raiseFormat() error {
	f.raising.Lock()
	defer f.raising.Unlock()
	if f.trims.Load() {
		return nil
	}
	err := f.writeHeader(true)
	if journal.IsFull(err) {
		// Overwriting needs no room. If a crash tears this write, the next start repairs the header.
		var h vfs.File
		if h, err = f.fs.Open(path.Join(f.dir, headerName)); err == nil {
			err = f.putHeader(h, true)
		}
		if err == nil {
			err = f.syncDir() // writeHeader may have renamed its file
		}
	}
	f.trims.Store(err == nil)
	return err
}

// keepFormat is raiseFormat for a folder whose journal has had a Trim. Its header has format 1 only
// if it was damaged and written again.
func (f *folder) keepFormat() error {
	found, err := f.readHeader()
	f.trims.Store(err == nil && found.Trims)
	return f.raiseFormat()
}

// partitions returns the partitions that have a folder.
func (f *folder) partitions() ([]txn.Partition, error) {
	names, err := f.fs.List(path.Join(f.dir, partitionsDir))
	if err != nil {
		return nil, err
	}
	var all []txn.Partition
	for _, name := range names {
		if n, err := strconv.ParseInt(name, 10, 32); err == nil && n >= 0 {
			all = append(all, txn.Partition(n))
		}
	}
	return all, nil
}

// makePartition creates the folder of a replica, durably. It must return before the journal
// records that there is a replica. Concurrent calls share syncs, since a new cluster makes
// thousands of replicas at once.
func (f *folder) makePartition(p txn.Partition) error {
	if err := f.fs.MkdirAll(f.partition(p)); err != nil {
		return fmt.Errorf("make folder of partition %d: %w", p, err)
	}
	err := f.made.do(func() error { return f.fs.SyncDir(path.Join(f.dir, partitionsDir)) })
	if err != nil {
		return fmt.Errorf("sync folder of partitions: %w", err)
	}
	return nil
}

// sharedSync makes concurrent callers share syncs of one folder.
type sharedSync struct {
	calls atomic.Uint64 // number of calls so far

	mu     sync.Mutex
	synced uint64 // calls up to this number need no sync any more
	failed error  // no sync after a failed one proves anything
}

// do returns when a sync that began after the call has succeeded.
func (s *sharedSync) do(sync func() error) error {
	call := s.calls.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed != nil || s.synced >= call {
		return s.failed
	}
	calls := s.calls.Load()
	err := sync()
	switch {
	case err == nil:
		s.synced = calls
	case !journal.IsFull(err):
		s.failed = err
	}
	return err
}
