package journal

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/storage/internal/damage"
)

// Config says where a journal is and how it works.
type Config struct {
	FS        vfs.FS
	Dir       string
	Cluster   string
	FileBytes int64         // minimum size of a file, a multiple of Block (see stateShare)
	FilesMax  int           // how many files may wait for a checkpoint
	Retry     time.Duration // time between two attempts to write to a full disk
	Logger    *slog.Logger
	// Snapshot adds the state of every replica to a group. The journal calls it for the
	// first group of each file, on the goroutine that calls Start, Commit or Roll.
	Snapshot func(*Group)
	// Full is called with an error when there is no room for the next file, and with nil
	// when there is room again. It is called on a goroutine of the journal.
	Full func(error)
	// Tight reports whether the disk is too full for one more file of this size. Then the
	// journal waits until it can use an old file again, if it has one. Tight may be nil.
	Tight func(bytes int64) bool
	// Failed is called after an error that makes the journal unusable.
	Failed func(error)
}

// Stats has counters of what a journal did since it was opened, and its current state.
type Stats struct {
	Groups, Rolls uint64
	Datasyncs     uint64 // syncs of groups, the first group of each file included
	Bytes         uint64 // bytes written, padding included
	GroupBytesMax uint64
	SyncTime      time.Duration // time spent in writing and syncing groups
	SyncTimeMax   time.Duration
	Files         int    // journal files on disk; may or may not include the next one
	Current       uint64 // number of the current file
	CurrentBytes  int64  // bytes used in the current file
	StateBytes    int64  // size of the state of all replicas at the start of the current file
	Cached        bool   // written through the page cache, because direct writes are not possible
	FilesZeroed   uint64 // files that were filled with zeros
	FilesRecycled uint64 // files that were used again
	PreparedAhead bool   // the next file is ready
	WaitsForFile  uint64 // rolls that had to wait for the next file
}

// Writer writes a journal. Only one goroutine at a time may call Commit and Roll. The other
// methods may be called concurrently.
type Writer struct {
	c      Config
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	wg     sync.WaitGroup

	file vfs.File // the current file
	end  int64    // size of the current file
	used bool     // the current file has more than its first group
	mark vfs.File
	at   place // where the next group will be written

	prepared chan vfs.File // the file after the current one, with its header
	wake     chan struct{} // wakes the keeper

	mu struct {
		sync.Mutex
		freeTo  uint64          // files with lower numbers are no longer needed
		eraseTo uint64          // files with lower numbers are deleted, and not used again
		damaged map[uint64]bool // files that are renamed and kept instead of freed
		number  uint64          // number of the current file
		bytes   int64           // size of the files to prepare
		stats   Stats
	}
}

// Start begins a new file after those that Replay has found. It writes and syncs the
// first group of that file.
func Start(c Config, found Found) (*Writer, error) {
	w := &Writer{c: c, prepared: make(chan vfs.File, 1), wake: make(chan struct{}, 1)}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	w.mu.damaged, w.mu.bytes = found.Damaged, c.FileBytes
	w.at.seq = found.Seq
	k := &keeper{w: w, oldest: found.Next, next: found.Next}
	if len(found.Files) > 0 {
		k.oldest = found.Files[0]
	}
	w.mu.stats.Files = len(found.Files) + 1
	if err := w.start(k, found); err != nil {
		w.cancel()
		return nil, fmt.Errorf("start journal %s: %w", c.Dir, err)
	}
	w.wg.Go(k.run)
	return w, nil
}

func (w *Writer) start(k *keeper, found Found) error {
	var err error
	if w.mark, err = openMark(w.c.FS, w.c.Dir); err != nil {
		return err
	}
	if err := w.settle(found); err != nil {
		return errors.Join(err, w.mark.Close())
	}
	f, err := k.adopt()
	if err != nil {
		return errors.Join(err, w.mark.Close())
	}
	w.prepared <- f
	if err := w.roll(); err != nil {
		return errors.Join(err, w.mark.Close())
	}
	return nil
}

// settle makes everything durable that Replay has read, because future answers rely on
// it. There are two reasons why it may not be durable yet. The last process may have been
// killed between a write and its sync. Or its sync has failed. Then the bytes are only in
// the page cache, in pages that count as clean, and a sync does nothing for them unless
// they are written again.
func (w *Writer) settle(found Found) error {
	if n := len(found.Files); n > 0 {
		f, err := w.c.FS.Open(path.Join(w.c.Dir, FileName(found.Files[n-1])))
		if err != nil {
			return err
		}
		if u := found.Unsure; u.File == found.Files[n-1] {
			err = rewrite(f, u.From, u.To)
		}
		if err != nil {
			return errors.Join(err, f.Close())
		}
		if err := f.Sync(); err != nil {
			return errors.Join(&damage.SyncError{Err: err}, f.Close())
		}
		if err := f.Close(); err != nil {
			return err
		}
	}
	return w.c.FS.SyncDir(w.c.Dir)
}

// rewrite reads a part of a file and writes the same bytes again.
func rewrite(f vfs.File, from, to int64) error {
	b := make([]byte, min(windowSize, to-from))
	for ; from < to; from += int64(len(b)) {
		b = b[:min(int64(len(b)), to-from)]
		if _, err := f.ReadAt(b, from); err != nil {
			return err
		}
		if _, err := f.WriteAt(b, from); err != nil {
			return err
		}
	}
	return nil
}

// Commit writes a group and syncs it. If it returns nil, all entries of the group are
// durable. If [IsFull] is true for the error, the group is not written, and Commit may be
// called again with the same group. After any other error the writer must not be used.
func (w *Writer) Commit(g *Group) error {
	// A group that does not fit into a new file makes that file longer.
	if w.at.offset+int64(g.Bytes()) > w.end && w.used {
		if err := w.roll(); err != nil {
			return fmt.Errorf("begin journal file: %w", err)
		}
	}
	err := w.write(g)
	w.used = w.used || err == nil
	return err
}

// Roll begins the next file, so that all earlier files can be freed. It returns the same
// errors as Commit.
func (w *Writer) Roll() error {
	if err := w.roll(); err != nil {
		return fmt.Errorf("begin journal file: %w", err)
	}
	return nil
}

// write writes a group to the current file and syncs it. Most of the latency of an append
// comes from here.
func (w *Writer) write(g *Group) error {
	b := g.seal(w.at)
	began := time.Now()
	if _, err := w.file.WriteAt(b, w.at.offset); err != nil { // a direct write is its own sync
		return w.failed(finalUnlessFull(cause(err)))
	}
	if err := w.file.Datasync(); err != nil {
		return w.failed(&damage.SyncError{Err: cause(err)})
	}
	took := time.Since(began)
	w.at.offset += int64(len(b))
	w.at.seq++
	w.count(len(b), took)
	// This must happen before the group is answered, so that everything that was answered
	// lies before the mark.
	if _, err := w.mark.WriteAt(mark{file: w.at.file, end: w.at.offset}.encode(), 0); err != nil {
		w.c.Logger.Warn("mark of the journal not written", "error", err)
	}
	return nil
}

func (w *Writer) failed(err error) error {
	return fmt.Errorf("write journal file %s: %w", path.Join(w.c.Dir, FileName(w.at.file)), err)
}

// cause removes the name of the file from an error. The name is no longer right, because
// the file was renamed after it was opened.
func cause(err error) error {
	if named, ok := errors.AsType[*fs.PathError](err); ok {
		return named.Err
	}
	return err
}

func (w *Writer) count(bytes int, took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := &w.mu.stats
	s.Groups++
	s.Datasyncs++
	s.Bytes += uint64(bytes)
	s.GroupBytesMax = max(s.GroupBytesMax, uint64(bytes))
	s.SyncTime += took
	s.SyncTimeMax = max(s.SyncTimeMax, took)
	s.CurrentBytes = w.at.offset
}

// stateShare limits the part of a file that the state of all replicas takes at its start. A
// new file is at least stateShare times as large as the last such state. So the state takes
// about a quarter of a file at most, even if there are many replicas with long histories.
const stateShare = 4

// fileBytes returns the size of the files to prepare.
func (w *Writer) fileBytes() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.bytes
}

// roll switches to the prepared file and writes its first group. If that fails, the old
// file stays the current one.
func (w *Writer) roll() error {
	next, err := w.takePrepared()
	if err != nil {
		return err
	}
	size, err := next.Size()
	if err != nil {
		return err
	}
	old, at, end := w.file, w.at, w.end
	w.file, w.at, w.end = next, place{file: w.nextNumber(), offset: Block, seq: at.seq}, size
	g := NewGroup(nil, Block)
	w.c.Snapshot(g)
	if err := w.write(g); err != nil {
		w.file, w.at, w.end = old, at, end
		w.prepared <- next
		return err
	}
	w.used = false
	state := w.at.offset - Block
	w.mu.Lock()
	w.mu.number = w.at.file
	w.mu.bytes = max(w.c.FileBytes, stateShare*state)
	w.mu.stats.Rolls++
	w.mu.stats.StateBytes = state
	cached := !vfs.IsDirect(w.file)
	tell := cached && !w.mu.stats.Cached
	w.mu.stats.Cached = cached
	w.mu.Unlock()
	if tell {
		w.c.Logger.Info("journal is written through the page cache, the file system takes no direct writes", "dir", w.c.Dir)
	}
	w.wakeKeeper()
	if old != nil {
		return old.Close()
	}
	return nil
}

func (w *Writer) nextNumber() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.number + 1
}

func (w *Writer) takePrepared() (vfs.File, error) {
	select {
	case f := <-w.prepared:
		return f, nil
	default:
	}
	w.mu.Lock()
	w.mu.stats.WaitsForFile++
	w.mu.Unlock()
	select {
	case f := <-w.prepared:
		return f, nil
	case <-w.ctx.Done():
		return nil, context.Cause(w.ctx)
	}
}

// Free says that the files before number are no longer needed. It does not wait until
// they are freed.
func (w *Writer) Free(number uint64) {
	w.mu.Lock()
	w.mu.freeTo = max(w.mu.freeTo, min(number, w.mu.number))
	w.mu.Unlock()
	w.wakeKeeper()
}

// Erase says that the bytes of all files that exist now must leave the disk. It returns the number
// of the first file that has none of them. They are gone when the files before that one are freed.
// Files with damage stay.
func (w *Writer) Erase() (clean uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.eraseTo = w.mu.number + 2 // the next file may be prepared already
	return w.mu.eraseTo
}

// erases reports whether the bytes of a file must not be used again.
func (w *Writer) erases(number uint64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return number < w.mu.eraseTo
}

// Current returns the number of the current file.
func (w *Writer) Current() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.number
}

// Stats returns the current statistics.
func (w *Writer) Stats() Stats {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.mu.stats
	s.Current = w.mu.number
	s.PreparedAhead = len(w.prepared) > 0
	return s
}

// Prepared reports whether the next file is ready, so that Roll does not wait.
func (w *Writer) Prepared() bool { return len(w.prepared) > 0 }

func (w *Writer) wakeKeeper() {
	parallel.Wake(w.wake)
}

func (w *Writer) closing() bool { return w.ctx.Err() != nil }

// Interrupt stops the preparation of files. A Commit or Roll that waits for a prepared file
// returns an error.
func (w *Writer) Interrupt() { w.cancel() }

// Close frees the files that are no longer needed, and closes the journal. It must not be
// called while Commit or Roll is running.
func (w *Writer) Close() error {
	w.cancel()
	w.wg.Wait()
	err := errors.Join(w.file.Close(), w.mark.Close())
	select {
	case f := <-w.prepared:
		err = errors.Join(err, f.Close())
	default:
	}
	return err
}
