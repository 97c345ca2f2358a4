package storage

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/text/bytesize"
)

// A storage refuses new records before its disk is full. The rest of the disk is the reserve.
// So the records that it has accepted always fit into segments, checkpoints go on, and the
// journal can use its files again. A session needs no more than that to open. So a full
// storage can be restarted, read, and copied to a larger disk.
//
// A session may have to copy records to a replica before it can open. So Copy may use three
// quarters of the reserve.
const (
	reserveMax   = 256 << 20 // of the default
	reserveShare = 8         // the default is this part of what the log has and could get
	copyShare    = 4         // Copy leaves this part of the reserve
	lowShare     = 10        // space is low if appends can get less than this part of it
)

// Disk says how full the disk of a storage is, in bytes. If the file system does not tell,
// only LogBytes is set, and the storage keeps no reserve.
type Disk struct {
	SizeBytes    int64
	FreeBytes    int64 // includes the reserve
	ReserveBytes int64 // appends are refused when no more than this is free
	LogBytes     int64 // segments of all replicas
	Low          bool  // the log has nine tenths of the space that it can get, or more
}

// space keeps the account of the disk between two measurements. All numbers are bytes.
type space struct {
	disk      Disk
	accepted  int64 // records that were put into the queue so far
	published int64 // those of them that have reached the backlog
	replayed  int64 // records from before the start that wait for the first checkpoint
	limit     int64 // the disk is full when accepted gets here
	wanted    int64 // if not 0, appends are refused until there is this much room above the reserve
}

// room returns what is free when all accepted records are in segments.
func (p *space) room() int64 { return p.limit - p.accepted }

// keepsLocked reports whether there is a reserve.
func (s *Storage) keepsLocked() bool { return s.o.ReserveBytes >= 0 && s.mu.space.disk.SizeBytes > 0 }

// reserveError is the cause of a [FullError] if only the reserve is left.
type reserveError struct{ disk Disk }

func (e *reserveError) Error() string {
	return fmt.Sprintf("%v: %s of %s are free, and %s are kept in reserve for reads, restarts and moves", syscall.ENOSPC,
		bytesize.Show(e.disk.FreeBytes), bytesize.Show(e.disk.SizeBytes), bytesize.Show(e.disk.ReserveBytes))
}

// Unwrap returns the error of a full disk.
func (*reserveError) Unwrap() error { return syscall.ENOSPC }

// mayAppendLocked returns an error if new records of this size would take a part of the reserve.
// Then all appends are refused until there is clearly more room, so that the state does not flap.
func (s *Storage) mayAppendLocked(bytes int) error {
	p := &s.mu.space
	if s.keepsLocked() && p.wanted == 0 && p.room()-int64(bytes) < p.disk.ReserveBytes {
		p.wanted = max(int64(bytes), p.disk.ReserveBytes/16)
	}
	return s.inReserveLocked()
}

// inReserveLocked returns an error while appends are refused because only the reserve is left.
func (s *Storage) inReserveLocked() error {
	if s.mu.space.wanted == 0 {
		return nil
	}
	return &FullError{Err: &reserveError{s.mu.space.disk}}
}

// mayCopyLocked returns an error if copied records of this size would take too much of the reserve.
func (s *Storage) mayCopyLocked(bytes int) error {
	if p := &s.mu.space; s.keepsLocked() && p.room()-int64(bytes) < p.disk.ReserveBytes/copyShare {
		return &FullError{Err: &reserveError{p.disk}}
	}
	return nil
}

// tight reports whether the journal should wait for a checkpoint instead of making one more file of
// this size. Otherwise it takes the file into the account. Appends go on while the file is filled,
// so it asks for twice the room. If the disk is full already, no checkpoint comes, and the journal
// must find that out.
func (s *Storage) tight(bytes int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := &s.mu.space
	if !s.keepsLocked() || s.mu.full.segments != nil {
		return false
	}
	if p.room()-2*bytes < p.disk.ReserveBytes {
		return true
	}
	p.limit -= bytes
	return false
}

// Refusing returns an error that wraps [ErrFull] while the storage refuses appends, or is about to,
// because its disk is full or only the reserve is left. Otherwise it returns nil.
func (s *Storage) Refusing() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.refusingLocked()
}

func (s *Storage) refusingLocked() error {
	if err := s.fullLocked(); err != nil {
		return err
	}
	if err := s.mu.full.segments; err != nil {
		return &FullError{Err: err}
	}
	return s.inReserveLocked()
}

// Disk returns how full the disk was a moment ago.
func (s *Storage) Disk() Disk {
	s.mu.Lock()
	d := s.mu.space.disk
	s.mu.Unlock()
	d.LogBytes = s.logBytes()
	return d
}

func (s *Storage) logBytes() (all int64) {
	for _, r := range s.replicas() {
		all += r.log.Bytes()
	}
	return all
}

// startMeasuring measures the disk, and starts a goroutine that does so again and again.
func (s *Storage) startMeasuring(said *spaceSaid) {
	if err := s.measure(said); errors.Is(err, errors.ErrUnsupported) {
		return
	}
	s.measuring.Go(func() {
		for retry.Sleep(s.ctx, s.o.RetryInterval) == nil {
			_ = s.measure(said) // without a measurement there is no reserve, and writes report a failing disk
		}
	})
}

// measure asks the file system what is free, and decides whether appends are taken. Records that
// reach the segments meanwhile count twice until the next call, which is safe.
func (s *Storage) measure(said *spaceSaid) error {
	s.mu.Lock()
	p := &s.mu.space
	written := p.published - int64(s.mu.backlog) - p.replayed
	s.mu.Unlock()
	found, err := vfs.SpaceOf(s.o.FS, s.o.Dir)
	var d Disk
	if err == nil {
		d = diskOf(found, s.logBytes(), s.o.ReserveBytes)
	}
	s.mu.Lock()
	p.disk, p.limit = d, d.FreeBytes+written
	switch above := p.room() - d.ReserveBytes; {
	case !s.keepsLocked() || above > 0 && above >= p.wanted:
		p.wanted = 0
	case p.wanted == 0:
		p.wanted = max(d.ReserveBytes/16, 1)
	}
	refusing := p.wanted > 0
	s.mu.Unlock()
	s.saySpace(said, d, refusing)
	return err
}

// diskOf computes the reserve. The default depends on the space that the log has and could get, and
// not on the size of the disk. So a small log still works on a large disk that others have almost filled.
func diskOf(found vfs.Space, log, reserve int64) Disk {
	within := found.Free + log
	if reserve == 0 {
		reserve = min(within/reserveShare, reserveMax)
	}
	reserve = max(reserve, 0)
	return Disk{SizeBytes: found.Size, FreeBytes: found.Free, ReserveBytes: reserve, LogBytes: log, Low: found.Free-reserve <= within/lowShare}
}

// spaceSaid is what the log has said last about the disk.
type spaceSaid struct {
	refusing bool
	lowAt    int64 // free bytes at the warning, plus 1; 0 if there was none
}

// saySpace logs when space becomes low, and when appends are refused and taken again. It warns of
// low space again only after twice as much was free.
func (s *Storage) saySpace(said *spaceSaid, d Disk, refusing bool) {
	const remedy = "enlarge the disk, or move the log to a larger one"
	switch {
	case refusing && !said.refusing:
		s.o.Logger.Warn("only the reserve of the disk is left, appends are refused", "free_bytes", d.FreeBytes, "reserve_bytes", d.ReserveBytes, "remedy", remedy)
	case !refusing && said.refusing:
		s.o.Logger.Info("disk has room again, appends are taken", "free_bytes", d.FreeBytes)
	case !refusing && d.Low && said.lowAt == 0:
		s.o.Logger.Warn("disk is almost full, appends will be refused soon", "free_bytes", d.FreeBytes, "reserve_bytes", d.ReserveBytes, "remedy", remedy)
		said.lowAt = d.FreeBytes + 1
	case !d.Low && d.FreeBytes > 2*said.lowAt:
		said.lowAt = 0
	}
	said.refusing = refusing
}
