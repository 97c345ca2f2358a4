package journal

import (
	"errors"
	"fmt"
	"path"
	"syscall"
	"time"

	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/storage/internal/damage"
)

// fillBytes is how many zeros are written between two syncs. So the syncs of groups never
// have to wait until a whole file is written.
const fillBytes = 1 << 20

// errTight says that the next file waits for a checkpoint. See Config.Tight.
var errTight = errors.New("no room for one more journal file")

// keeper prepares the next file and frees the old ones, on a goroutine of its own. Only the
// keeper creates, renames and removes journal files.
type keeper struct {
	w      *Writer
	oldest uint64 // number of the oldest file on disk
	next   uint64 // number of the next file to prepare
	fill   bool   // fill.tmp has its full size and can be used
	filler uint64 // number of the file whose bytes fill.tmp has; 0 if it is not known
	short  bool   // the last attempt found no room
	full   bool   // the last call of Config.Full had an error
}

// run works until the writer is closed. It then frees the files that are not needed, but
// prepares no more.
func (k *keeper) run() {
	retry := time.NewTimer(time.Hour)
	defer retry.Stop()
	for {
		switch err := k.step(); {
		case err == nil:
			k.tellFull(nil)
		case errors.Is(err, errTight):
			k.tellFull(nil)
			retry.Reset(k.w.c.Retry)
		case IsFull(err):
			k.tellFull(err)
			retry.Reset(k.w.c.Retry)
		case k.w.ctx.Err() == nil:
			k.w.c.Failed(fmt.Errorf("keep journal %s: %w", k.w.c.Dir, err))
			return
		}
		select {
		case <-k.w.wake:
		case <-retry.C:
		case <-k.w.ctx.Done():
			if err := k.free(); err != nil {
				k.w.c.Logger.Warn("journal files not freed", "error", err)
			}
			return
		}
	}
}

// tellFull reports a full disk only after the second attempt has failed, too. Often a
// checkpoint is just about to free a file.
func (k *keeper) tellFull(err error) {
	full := err != nil && k.short
	k.short = err != nil
	if k.full != full {
		k.full = full
		k.w.c.Full(err)
	}
}

func (k *keeper) step() error {
	if err := k.free(); err != nil {
		return err
	}
	return k.prepare()
}

// free frees the files that are no longer needed, beginning with the oldest. Each step is
// durable before the next one, so that there is never a gap between the files on disk.
func (k *keeper) free() error {
	k.w.mu.Lock()
	to := k.w.mu.freeTo
	k.w.mu.Unlock()
	for ; k.oldest < to; k.oldest++ {
		if err := k.freeOne(k.oldest); err != nil {
			return err
		}
	}
	k.w.mu.Lock()
	k.w.mu.stats.Files = int(k.next - k.oldest)
	k.w.mu.Unlock()
	return nil
}

func (k *keeper) freeOne(number uint64) error {
	c := &k.w.c
	name := path.Join(c.Dir, FileName(number))
	info, err := c.FS.Stat(name)
	if err != nil {
		return k.syncDir() // missing in a damaged journal, or removed before an error of syncDir
	}
	k.w.mu.Lock()
	damaged := k.w.mu.damaged[number]
	k.w.mu.Unlock()
	switch {
	case damaged: // keep it for the operator
		err = c.FS.Rename(name, name+damagedSuffix)
	case !k.fill && info.Size() == k.w.fileBytes() && !k.w.erases(number):
		err = c.FS.Rename(name, path.Join(c.Dir, fillName))
		k.filler = number
		k.fill = err == nil
	default:
		err = c.FS.Remove(name)
	}
	if err != nil {
		return err
	}
	return k.syncDir()
}

func (k *keeper) syncDir() error {
	if err := k.w.c.FS.SyncDir(k.w.c.Dir); err != nil {
		return damage.SyncFailed(err)
	}
	return nil
}

// prepare makes the file after the current one, if it does not exist yet. It does nothing
// if too many files wait for a checkpoint. Then the writer has to wait, too.
func (k *keeper) prepare() error {
	ahead, many := k.next > k.w.nextNumber(), int(k.next-k.oldest) > k.w.c.FilesMax
	if ahead || many || k.w.closing() {
		return nil
	}
	if tight := k.w.c.Tight; !k.fill && k.oldest < k.w.Current() && tight != nil && tight(k.w.fileBytes()) {
		return errTight
	}
	f, err := k.make()
	if err != nil {
		return err
	}
	k.next++
	k.w.prepared <- f // does not block: the writer has taken the last one
	return nil
}

// adopt returns the first file to write. It uses the unused file that the last process
// has prepared, if there is one. Otherwise it makes a new file, from fill.tmp if that has
// its full size. The name of fill.tmp is durable, since settle has synced the folder.
func (k *keeper) adopt() (vfs.File, error) {
	c := &k.w.c
	k.w.mu.number = k.next - 1
	defer func() { k.next++ }()
	info, err := c.FS.Stat(path.Join(c.Dir, fillName))
	k.fill = err == nil && info.Size() == c.FileBytes
	name := path.Join(c.Dir, FileName(k.next))
	if f, err := c.FS.Open(name); err == nil {
		size, err := f.Size()
		if err == nil && size == c.FileBytes && checkHeader(f, c.Cluster, k.next) == nil {
			f = vfs.Direct(f)
			return f, k.settleHeader(f)
		}
		if err := errors.Join(f.Close(), c.FS.Remove(name)); err != nil {
			return nil, err
		}
	}
	return k.make()
}

// settleHeader writes and syncs the header of a file that the last process has prepared.
// If the sync of that process has failed, the header may be only in the page cache. See
// [Writer.settle].
func (k *keeper) settleHeader(f vfs.File) error {
	if _, err := f.WriteAt(fileHeader(k.w.c.Cluster, k.next), 0); err != nil {
		return errors.Join(err, f.Close())
	}
	if err := f.Sync(); err != nil {
		return errors.Join(&damage.SyncError{Err: err}, f.Close())
	}
	return nil
}

// make returns a filled file that has the next number. The package comment says what
// happens if the process crashes in between.
func (k *keeper) make() (vfs.File, error) {
	f, err := k.filled(path.Join(k.w.c.Dir, fillName))
	if err != nil {
		return nil, err
	}
	if err := k.name(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// name writes the header of a filled file and gives it the next number.
func (k *keeper) name(f vfs.File) error {
	c := &k.w.c
	if _, err := f.WriteAt(fileHeader(c.Cluster, k.next), 0); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return finalUnlessFull(err)
	}
	if err := c.FS.Rename(path.Join(c.Dir, fillName), path.Join(c.Dir, FileName(k.next))); err != nil {
		return err
	}
	k.fill = false
	return k.syncDir()
}

// filled opens fill.tmp, so that all its blocks exist. It is either a freed file or a new
// file full of zeros.
func (k *keeper) filled(temp string) (vfs.File, error) {
	c := &k.w.c
	k.fill = k.fill && !k.w.erases(k.filler)
	if k.fill {
		f, err := c.FS.Open(temp)
		if err != nil {
			return nil, err
		}
		k.countFile(func(s *Stats) { s.FilesRecycled++ })
		return vfs.Direct(f), nil
	}
	if err := removeIfThere(c.FS, temp); err != nil {
		return nil, err
	}
	f, err := c.FS.Create(temp)
	if err != nil {
		return nil, err
	}
	f = vfs.Direct(f)
	if err := k.zero(f); err != nil {
		return nil, errors.Join(err, f.Close(), removeIfThere(c.FS, temp)) // give the space back
	}
	k.fill = true
	k.filler = k.next
	k.countFile(func(s *Stats) { s.FilesZeroed++ })
	return f, nil
}

func (k *keeper) zero(f vfs.File) error {
	size := k.w.fileBytes()
	n := int(min(fillBytes, size))
	zeros := vfs.Aligned(n)[:n]
	for off := int64(0); off < size; off += int64(len(zeros)) {
		if _, err := f.WriteAt(zeros[:min(int64(len(zeros)), size-off)], off); err != nil {
			return err
		}
		if err := f.Datasync(); err != nil {
			return finalUnlessFull(err)
		}
		if err := k.w.ctx.Err(); err != nil {
			return err
		}
	}
	return nil
}

// finalUnlessFull converts the error of a sync to a *damage.SyncError, which ends the
// journal. If the disk is full, it returns err as it is, and the caller may try again. Use
// it only if the second attempt writes the same bytes again. This is the case for a file
// that is deleted after the error, and for a direct write, which is its own sync.
func finalUnlessFull(err error) error {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return err
	}
	return &damage.SyncError{Err: err}
}

func (k *keeper) countFile(count func(*Stats)) {
	k.w.mu.Lock()
	defer k.w.mu.Unlock()
	count(&k.w.mu.stats)
}

// IsFull reports whether an error says that the disk or a quota is full, or that the
// process has too many open files. Nothing is damaged then, and the call may be repeated
// later. A failed sync does not count as full.
func IsFull(err error) bool {
	if _, failed := errors.AsType[*damage.SyncError](err); failed {
		return false
	}
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || IsOpenFiles(err)
}

// IsOpenFiles reports whether an error says that there are too many open files.
func IsOpenFiles(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

func removeIfThere(fsys vfs.FS, name string) error {
	if _, err := fsys.Stat(name); err != nil {
		return nil //nolint:nilerr // not there
	}
	return fsys.Remove(name)
}
