package storage

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"sync"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/storage/internal/buffer"
	"github.com/waltz-log/waltz/storage/internal/damage"
	"github.com/waltz-log/waltz/storage/internal/journal"
	"github.com/waltz-log/waltz/storage/internal/replicas"
	"github.com/waltz-log/waltz/storage/internal/segment"
)

// Storage keeps replicas of partitions in a folder. Its methods may be called
// concurrently, with one exception: only one goroutine at a time may call Append for the
// same partition.
type Storage struct {
	o       Options
	folder  *folder
	start   session.Start
	lock    io.Closer
	journal *journal.Writer // set under mu before the storage starts its goroutines
	files   *segment.Files
	buffers *buffer.Pool // memory of the groups

	ctx           context.Context // ends when the storage is closed or fails
	cancel        context.CancelCauseFunc
	committing    sync.WaitGroup // the goroutine that writes the journal
	flushing      sync.WaitGroup // the goroutine that writes segments
	closing       sync.Once
	closeErr      error
	flushWake     chan struct{}
	bulk          chan struct{}  // holds one element for each large read that is running
	administering sync.WaitGroup // calls that create, repair, reset or remove replicas
	scrubbing     sync.WaitGroup // the goroutine that reads all segments again and again
	measuring     sync.WaitGroup // the goroutine that looks at the free space
	erasing       sync.WaitGroup // the goroutine that erases what is left of trimmed records
	scrub         scrubber

	mu struct {
		sync.Mutex
		replicas map[txn.Partition]*replica
		queue    *batch        // entries that wait for the journal
		spare    *batch        // an empty batch to use next, or nil
		idle     bool          // the committer is waiting for wake
		wake     chan struct{} // wakes the committer; has room for one element
		room     chan struct{} // closed and replaced when queue or backlog shrinks
		waiting  int           // number of goroutines that wait for room
		backlog  int           // bytes of memory that wait for the segments
		closed   bool
		err      error // why the storage failed, or nil
		full     full
		space    space
		want     struct{ checkpoint, flush bool } // work for the flusher
		stats    counters
		odd      []*DamagedError                 // damage that lost no transaction
		busy     map[txn.Partition]chan struct{} // see administer; closed when the call ends
		tasks    []*task                         // for the flusher
		trimmed  map[*replica]struct{}           // replicas that may have segments below their start
	}
}

// full says what can't be written because the disk is full. Each field is nil if there is
// room. It is set by the goroutine that writes that part.
type full struct {
	writing   error // groups of the journal, in blocks that exist already
	preparing error // the next file of the journal, which must get new blocks
	segments  error
}

// journal returns why the journal has no room, or nil. While it has none, appends are
// refused at once.
func (f *full) journal() error { return cmp.Or(f.writing, f.preparing) }

// replica is the replica of one partition: its state in memory and its segments.
type replica struct {
	*replicas.State              // guarded by Storage.mu
	log             *segment.Log // only the flusher writes it
	rewrites        uint64       // segments replaced by repairs; guarded by Storage.mu

	// deleted: the files are deleted. gone: the entry that says so is in the queue of the
	// journal. Only the flusher uses both.
	deleted, gone bool
}

// Open opens the storage in a folder, or creates it if there is none. It replays what was
// not checkpointed when the last process ended. Errors may wrap [ErrLocked],
// [ErrOtherCluster], [ErrNewerFormat], [ErrHeaderDamaged] or [ErrFull]. A storage with
// damaged records can be opened, too. Call Damage to find them.
func Open(ctx context.Context, o Options) (*Storage, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	s := newStorage(o)
	if err := s.open(); err != nil {
		s.cancel(ErrClosed)
		if journal.IsFull(err) {
			err = fmt.Errorf("%w: make room and start it again: %w", ErrFull, err)
		}
		return nil, fmt.Errorf("open storage %s: %w", o.Dir, err)
	}
	return s, nil
}

func newStorage(o Options) *Storage {
	s := &Storage{
		o: o, folder: o.folder(),
		start: session.Start(random()), files: segment.NewFiles(o.FS, o.OpenFilesMax), flushWake: make(chan struct{}, 1),
		bulk:    make(chan struct{}, o.BulkReads),
		buffers: buffer.NewPool(o.QueueBytes),
	}
	s.scrub.s = s
	s.ctx, s.cancel = context.WithCancelCause(context.Background())
	s.mu.replicas, s.mu.busy = map[txn.Partition]*replica{}, map[txn.Partition]chan struct{}{}
	s.mu.trimmed = map[*replica]struct{}{}
	s.mu.queue, s.mu.spare = s.newBatch(), s.newBatch()
	s.mu.wake, s.mu.room = make(chan struct{}, 1), make(chan struct{})
	return s
}

func (s *Storage) open() (err error) {
	var odd error
	if s.lock, odd, err = s.folder.enter(); err != nil {
		return err
	}
	if odd != nil {
		s.noteOdd(&DamagedError{Last: txn.None, File: path.Join(s.o.Dir, headerName), Reason: odd.Error()})
	}
	defer func() {
		if err != nil {
			s.files.Close()
			err = errors.Join(err, s.closeLogs(), s.lock.Close())
		}
	}()
	found, err := s.recover(s.adopt)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(s.replicas(), (*replica).Trims) {
		if err := s.folder.keepFormat(); err != nil {
			return err
		}
	}
	var said spaceSaid
	_ = s.measure(&said) // the journal asks at once whether the disk is tight
	j, err := journal.Start(journal.Config{
		FS: s.o.FS, Dir: s.folder.journal(), Cluster: s.o.ClusterKey,
		FileBytes: s.o.JournalFileBytes, FilesMax: s.o.JournalFilesMax,
		Retry: s.o.RetryInterval, Logger: s.o.Logger,
		Snapshot: s.snapshot, Failed: s.fail, Tight: s.tight,
		Full: func(err error) { s.setJournalFull(&s.mu.full.preparing, err) },
	}, found)
	if err != nil {
		return err
	}
	s.adoptJournal(j)
	s.mu.want.checkpoint = len(found.Files) > 0
	s.wakeFlusher()
	held := len(s.mu.replicas) // nobody else changes them yet
	s.startMeasuring(&said)
	if s.o.ScrubBytesPerSecond > 0 {
		s.scrubbing.Go(s.scrub.run)
	}
	s.erasing.Go((&eraser{s: s}).run)
	s.committing.Go(s.commitLoop)
	s.flushing.Go(s.flushLoop)
	s.o.Logger.Info("storage opened", "dir", s.o.Dir, "replicas", held, "journal_files", len(found.Files))
	return nil
}

// adoptJournal sets the journal of the storage. The journal is already running and may
// already have failed.
func (s *Storage) adoptJournal(j *journal.Writer) {
	s.mu.Lock()
	s.journal = j
	failed := s.mu.err != nil
	s.mu.Unlock()
	if failed {
		j.Interrupt()
	}
}

// snapshot adds the state of every replica to a group.
func (s *Storage) snapshot(g *journal.Group) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range slices.Sorted(maps.Keys(s.mu.replicas)) {
		g.Add(s.mu.replicas[p].Encode())
	}
}

// Close writes what was appended, syncs the segments and begins a new journal file, so that
// the next Open has almost nothing to replay. It returns when all goroutines of the storage
// have ended. It may be called more than once. After a failure or on a full disk, Close
// leaves this work to the next Open. Nothing is lost.
func (s *Storage) Close() error {
	s.closing.Do(func() { s.closeErr = s.close() })
	return s.closeErr
}

func (s *Storage) close() error {
	s.mu.Lock()
	s.mu.closed = true
	s.wakeCommitterLocked()
	s.shrunkLocked()
	s.mu.Unlock()
	s.hurry()
	s.committing.Wait()
	s.cancel(ErrClosed)
	s.flushing.Wait()
	s.administering.Wait()
	s.scrubbing.Wait()
	s.measuring.Wait()
	s.erasing.Wait()
	s.settle()
	err := s.journal.Close()
	s.files.Close()
	err = errors.Join(err, s.closeLogs(), s.lock.Close())
	if s.Err() != nil {
		return s.Err()
	}
	return err
}

// hurry lets Close finish on a full disk. If the storage is being closed, its goroutines
// stop waiting for room.
func (s *Storage) hurry() {
	s.mu.Lock()
	stuck := s.mu.closed && (s.mu.full.journal() != nil || s.mu.full.segments != nil)
	s.mu.Unlock()
	if stuck {
		s.cancel(ErrClosed)
		s.journal.Interrupt()
	}
}

// settle makes a last checkpoint, so that the next start has little to replay.
func (s *Storage) settle() {
	if s.Err() != nil {
		return
	}
	if err := s.checkpoint(); err != nil {
		s.o.Logger.Warn("last checkpoint failed, the next start replays the journal", "error", err)
		return
	}
	if !s.journal.Prepared() {
		return
	}
	if err := s.journal.Roll(); err != nil {
		s.o.Logger.Warn("could not begin a new journal file, the next start will take longer", "error", err)
		return
	}
	s.journal.Free(s.journal.Current())
}

func (s *Storage) closeLogs() error {
	var err error
	for _, r := range s.mu.replicas {
		err = errors.Join(err, r.log.Close())
	}
	return err
}

// Done returns a channel that is closed when the storage has failed or was closed. If it
// was closed, Err returns nil.
func (s *Storage) Done() <-chan struct{} { return s.ctx.Done() }

// Err returns why the storage failed, or nil if it has not failed. The error wraps
// [ErrFailed].
func (s *Storage) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.err
}

// fail stops the storage for good. After a failed sync, nobody knows what is on the disk,
// and a second sync would prove nothing. Only a new process can find out, by reading. fail
// logs nothing: Done and Err tell the owner.
func (s *Storage) fail(err error) {
	s.mu.Lock()
	first := s.mu.err == nil
	if first {
		s.mu.err = fmt.Errorf("%w: %w", ErrFailed, err)
	}
	s.wakeCommitterLocked()
	s.shrunkLocked()
	j := s.journal
	s.mu.Unlock()
	if first {
		s.cancel(ErrFailed)
		if j != nil {
			j.Interrupt()
		}
	}
}

// mayFail handles an error of the file system. If the disk is full, it returns a
// *FullError. After any other error it stops the storage for good.
func (s *Storage) mayFail(err error) error {
	if journal.IsFull(err) {
		return &FullError{Err: err}
	}
	s.fail(err)
	return s.Err()
}

// replica returns the replica of a partition.
func (s *Storage) replica(p txn.Partition) (*replica, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.replicaLocked(p)
}

func (s *Storage) replicaLocked(p txn.Partition) (*replica, error) {
	r := s.mu.replicas[p]
	if r == nil || r.NextService >= replicas.Unassigned {
		return nil, fmt.Errorf("partition %d: %w", p, ErrNoReplica)
	}
	return r, nil
}

// usableLocked returns why nothing can be written now, or nil.
func (s *Storage) usableLocked() error {
	switch {
	case s.mu.err != nil:
		return s.mu.err
	case s.mu.closed:
		return ErrClosed
	}
	return s.fullLocked()
}

// Full returns an error that wraps [ErrFull] while the journal waits for room on the disk,
// and nil otherwise. A caller that waits for an answer can find out why it does not come.
func (s *Storage) Full() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fullLocked()
}

func (s *Storage) fullLocked() error {
	if err := s.mu.full.journal(); err != nil {
		return &FullError{Err: err}
	}
	return nil
}

// setJournalFull sets one of the reasons why the journal has no room. A nil err says that
// the reason is gone. It logs when the journal becomes full and when it has room again.
func (s *Storage) setJournalFull(cause *error, err error) {
	s.mu.Lock()
	was := s.mu.full.journal() != nil
	*cause = err
	why := s.mu.full.journal()
	if is := why != nil; is == was {
		s.mu.Unlock()
		return
	}
	s.shrunkLocked()
	s.mu.Unlock()
	if why != nil {
		s.o.Logger.Warn("journal has no room, appends are refused", "error", &FullError{Err: why})
		s.hurry()
		return
	}
	s.o.Logger.Info("journal has room again, appends are taken")
}

// noteDamage remembers damage that a read has found, logs it, and returns whether it is
// new. It also writes the damage to the journal, so that the next process knows it from the
// start. It ignores errors that are not damage, and damage to trimmed records.
//
// changed may be nil. Otherwise noteDamage calls it with mu locked. If it returns true, the
// records were moved or replaced since the read, and noteDamage does nothing.
func (s *Storage) noteDamage(r *replica, err error, changed func() bool) (added bool) {
	var d *damage.Error
	if !errors.As(err, &d) {
		return false
	}
	s.mu.Lock()
	if d = r.Untrimmed(d); d == nil || changed != nil && changed() {
		s.mu.Unlock()
		return false
	}
	added = r.AddDamage(d)
	if added && s.usableLocked() == nil { // otherwise the next journal file begins with it
		s.enqueueLocked(r, replicas.Mark(d), nil)
	}
	s.mu.Unlock()
	if added {
		s.reportDamage(d, s.o.Remedies.Records)
	}
	return added
}

// reportDamage logs that records can't be read, and what an operator should do about it.
func (s *Storage) reportDamage(d *DamagedError, remedy string) {
	what := []any{"partition", int(d.Partition), "first", int64(d.First)}
	if d.Last != damage.Unknown {
		what = append(what, "last", int64(d.Last))
	}
	s.o.Logger.Error("damage found", append(what, "file", d.File, "offset", d.Offset, "reason", d.Reason, "remedy", remedy)...)
	s.tellDamaged(d)
}

// noteOdd remembers and logs damage that lost no transaction.
func (s *Storage) noteOdd(d *DamagedError) {
	s.mu.Lock()
	if len(s.mu.odd) < oddMax {
		s.mu.odd = append(s.mu.odd, d)
	}
	s.mu.Unlock()
	s.o.Logger.Warn("damage found, no transaction was lost", "file", d.File, "offset", d.Offset, "reason", d.Reason)
	s.tellDamaged(d)
}

func (s *Storage) tellDamaged(d *DamagedError) {
	if s.o.Events.Damaged != nil {
		s.o.Events.Damaged(d)
	}
}

// oddMax is how many cases of harmless damage are remembered.
const oddMax = 1000

// random returns a random number other than 0.
func random() uint64 {
	var b [8]byte
	for {
		_, _ = rand.Read(b[:]) // never fails
		if n := binary.LittleEndian.Uint64(b[:]); n != 0 {
			return n
		}
	}
}
