package storage

import (
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/storage/internal/journal"
	"github.com/waltz-log/waltz/storage/internal/segment"
)

// eraser removes trimmed records from the files that Trim can't delete: the first segment of a
// replica, and the journal. Without it, an idle log would keep them forever.
//
// It replaces a first segment with a copy that begins at the local start, as a repair does. It does
// so only for a segment that it has seen an interval before, so a busy log copies nothing. While
// the disk is short of room, it waits.
type eraser struct {
	s     *Storage
	seen  map[txn.Partition]txn.ID // first ID of each segment that had trimmed records last time
	trims uint64                   // counters.trims when the journal was erased last
}

// run erases until the storage ends.
func (e *eraser) run() {
	for retry.Sleep(e.s.ctx, e.s.o.EraseInterval) == nil {
		e.segments()
		e.journal()
	}
}

func (e *eraser) segments() {
	before := e.seen
	e.seen = map[txn.Partition]txn.ID{}
	for _, r := range e.s.replicas() {
		p := r.Now.Partition
		all := r.log.Extents()
		if len(all) == 0 || all[0].First >= e.s.startOf(r) {
			continue
		}
		e.seen[p] = all[0].First
		if first, ok := before[p]; !ok || first != all[0].First {
			continue
		}
		if err := e.rewrite(r, all[0]); err != nil && e.s.ctx.Err() == nil {
			e.s.o.Logger.Warn("trimmed records were not erased, the storage tries again later", "partition", int(p), "error", err)
		}
	}
}

// rewrite replaces the first segment of a replica with a copy that has no trimmed records.
func (e *eraser) rewrite(r *replica, first segment.Extent) error {
	s := e.s
	ctx, end, err := s.administer(s.ctx, r.Now.Partition)
	if err != nil {
		return err
	}
	defer end()
	s.mu.Lock()
	start := r.Now.Start
	stays := r.ClosedBy != nil || start <= first.First // closed, or reset meanwhile
	size := first.Size
	if size == 0 {
		size = s.o.SegmentBytes
	}
	short := s.refusingLocked() != nil || s.keepsLocked() && s.mu.space.room()-size < s.mu.space.disk.ReserveBytes
	s.mu.Unlock()
	if stays || short {
		return nil
	}
	j := &repair{s: s, m: Repair{Partition: r.Now.Partition}, r: r}
	return j.mend(ctx, start, start)
}

// journal replaces all journal files with new ones, if records were trimmed since the last time.
// The checkpoints that follow delete the old files.
func (e *eraser) journal() {
	s := e.s
	s.mu.Lock()
	trims := s.mu.stats.trims
	short := s.refusingLocked() != nil
	s.mu.Unlock()
	if trims == e.trims || short {
		return
	}
	e.trims = trims
	for clean := s.journal.Erase(); s.journal.Current() < clean; {
		if !e.roll() || retry.Sleep(s.ctx, s.o.RetryInterval) != nil {
			return
		}
	}
}

// roll asks the committer to begin the next journal file, if that is ready. It returns false if the
// storage has ended.
func (e *eraser) roll() bool {
	s := e.s
	s.mu.Lock()
	if s.goneLocked() != nil {
		s.mu.Unlock()
		return false
	}
	s.mu.queue.roll = true
	wait := s.waitLocked(nil, journal.Entry{})
	s.mu.Unlock()
	return wait(s.ctx) == nil
}
