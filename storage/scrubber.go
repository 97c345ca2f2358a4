package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/storage/internal/replicas"
	"github.com/waltz-log/waltz/storage/internal/segment"
)

// ScrubState says how far the background scrub is.
type ScrubState struct {
	Running       bool          // a pass is running
	Partition     txn.Partition // partition that is being read
	Next          txn.ID        // next record to read
	Bytes         int64         // bytes read in this pass
	Total         int64         // size of all segments when this pass, or this process, began
	Damage        int           // damaged ranges found in this pass
	Began         time.Time     // start of this pass; zero if none is running
	LastEnded     time.Time     // end of the last complete pass; zero if there was none
	LastBytes     int64         // bytes read in the last complete pass
	LastDamage    int           // damaged ranges found in the last complete pass
	LastRemaining time.Duration // time until the next pass; zero while one is running
}

// scrubber slowly reads all segments, again and again. So damage is found while other
// replicas still have the damaged records.
//
// The scrubber waits between two reads, so that it does not exceed its rate. It also waits
// while the journal is being written, but not for ever (see [scrubPatience]). So under
// constant load it still reads, but much more slowly.
//
// After a restart, the scrubber continues at the segment where it was. The file with this
// position is not synced. If it is lost, the pass starts again.
type scrubber struct {
	s       *Storage
	now     ScrubState // guarded by Storage.mu
	since   time.Time  // start of the interval before the next pass
	next    time.Time  // earliest time of the next read
	bytes   atomic.Int64
	passes  atomic.Int64
	damaged atomic.Int64
}

// scrubPatience limits how long the scrubber waits for a busy journal, as a multiple of the
// time that a read takes at the scrubber's rate.
const scrubPatience = 15

// ScrubState returns how far the background scrub is.
func (s *Storage) ScrubState() ScrubState {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.scrub.now
	if !st.Running && s.o.ScrubBytesPerSecond > 0 {
		st.LastRemaining = max(0, time.Until(s.scrub.since.Add(s.o.ScrubInterval)))
	}
	return st
}

// run scrubs until the storage ends.
func (c *scrubber) run() {
	c.load()
	for {
		if !c.s.ScrubState().Running {
			c.s.mu.Lock()
			due := time.Until(c.since.Add(c.s.o.ScrubInterval))
			c.s.mu.Unlock()
			if retry.Sleep(c.s.ctx, max(due, 0)) != nil {
				return
			}
			c.begin()
		}
		if err := c.pass(); err != nil {
			if c.s.ctx.Err() != nil {
				return
			}
			c.s.o.Logger.Warn("scrub interrupted, it goes on later", "error", err)
			if retry.Sleep(c.s.ctx, scrubRetry) != nil {
				return
			}
			continue
		}
		c.end()
	}
}

// scrubRetry is the pause after an error of the disk.
const scrubRetry = time.Minute

func (c *scrubber) begin() {
	total := c.total()
	c.change(func(st *ScrubState) {
		*st = ScrubState{Running: true, Total: total, Began: time.Now(), LastEnded: st.LastEnded, LastBytes: st.LastBytes, LastDamage: st.LastDamage}
	})
	c.save()
}

func (c *scrubber) end() {
	var ended ScrubState
	c.change(func(st *ScrubState) {
		*st = ScrubState{LastEnded: time.Now(), LastBytes: st.Bytes, LastDamage: st.Damage}
		c.since = st.LastEnded
		ended = *st
	})
	c.passes.Add(1)
	c.save()
	c.s.wakeFlusherForIndexes()
	c.s.o.Logger.Info("scrub ended", "bytes", ended.LastBytes, "damaged_ranges", ended.LastDamage)
}

func (c *scrubber) change(change func(*ScrubState)) {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	change(&c.now)
}

// total returns the size of all segments in bytes.
func (c *scrubber) total() (all int64) {
	for _, r := range c.s.replicas() {
		all += r.log.Bytes()
	}
	return all
}

// pass continues the current pass and returns when it is complete.
func (c *scrubber) pass() error {
	for _, r := range c.s.replicas() {
		st := c.s.ScrubState()
		if p := r.Now.Partition; p < st.Partition {
			continue
		} else if p > st.Partition {
			c.change(func(st *ScrubState) { st.Partition, st.Next = p, 0 })
		}
		if err := c.replica(r); err != nil {
			return fmt.Errorf("partition %d: %w", r.Now.Partition, err)
		}
	}
	return nil
}

func (c *scrubber) replica(r *replica) error {
	c.s.mu.Lock()
	from, held := c.now.Next, r.NextService < replicas.Unassigned
	c.s.mu.Unlock()
	if !held {
		return nil
	}
	return c.s.scrubReplica(c.s.ctx, r, segment.Pass{
		From: from, Pace: c.pace,
		Found: func(error) {
			c.damaged.Add(1)
			c.change(func(st *ScrubState) { st.Damage++ })
		},
		Passed: func(next txn.ID, _, bytes int64) {
			c.bytes.Add(bytes)
			c.change(func(st *ScrubState) { st.Next, st.Bytes = next, st.Bytes+bytes })
			c.save()
		},
	})
}

// pace waits until the scrubber may read this number of bytes.
func (c *scrubber) pace(bytes int) error {
	took := time.Duration(float64(bytes) / float64(c.s.o.ScrubBytesPerSecond) * float64(time.Second))
	wait := time.Until(c.next)
	for waited := time.Duration(0); ; waited += wait {
		if wait > 0 && retry.Sleep(c.s.ctx, wait) != nil {
			return ErrClosed
		}
		if waited >= scrubPatience*took || !c.s.busy() {
			break
		}
		wait = max(took/4, time.Millisecond)
	}
	c.next = time.Now().Add(took)
	return nil
}

// busy reports whether the journal is being written.
func (s *Storage) busy() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.mu.idle
}

// The file "scrub", little endian:
//
//	offset size
//	     0    8  magic "WALTZSCR"
//	     8    8  1 while a pass runs, else 0
//	    16    8  partition that is being read
//	    24    8  next record to read
//	    32    8  bytes read in this pass
//	    40    8  damaged ranges found in this pass
//	    48    8  start of this pass, in µs since 1970, or 0
//	    56    8  end of the last complete pass, or 0
//	    64    8  bytes read in the last complete pass
//	    72    8  damaged ranges found in the last complete pass
//	    80    8  start of the interval before the next pass
//	    88    8  CRC-32C of bytes 0..88
const (
	scrubName  = "scrub"
	scrubMagic = "WALTZSCR"
	scrubSize  = 96
)

func (c *scrubber) encode() []byte {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	st := &c.now
	running := int64(0)
	if st.Running {
		running = 1
	}
	b := append(make([]byte, 0, scrubSize), scrubMagic...)
	for _, v := range []int64{
		running, int64(st.Partition), int64(st.Next), st.Bytes, int64(st.Damage), micros(st.Began),
		micros(st.LastEnded), st.LastBytes, int64(st.LastDamage), micros(c.since),
	} {
		b = binary.LittleEndian.AppendUint64(b, uint64(v))
	}
	return binary.LittleEndian.AppendUint64(b, uint64(record.Checksum(b)))
}

func (c *scrubber) decode(b []byte) bool {
	le := binary.LittleEndian
	if len(b) != scrubSize || string(b[:8]) != scrubMagic || le.Uint64(b[88:]) != uint64(record.Checksum(b[:88])) {
		return false
	}
	field := func(i int) int64 { return int64(le.Uint64(b[8*i:])) }
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	c.now = ScrubState{
		Running: field(1) == 1, Partition: txn.Partition(field(2)), Next: txn.ID(field(3)), Bytes: field(4), Damage: int(field(5)),
		Began: ofMicros(field(6)), LastEnded: ofMicros(field(7)), LastBytes: field(8), LastDamage: int(field(9)),
	}
	c.since = ofMicros(field(10))
	return true
}

func micros(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMicro()
}

func ofMicros(n int64) time.Time {
	if n == 0 {
		return time.Time{}
	}
	return time.UnixMicro(n)
}

// load reads from the file where the last process stopped. If there is no such file, the
// first pass begins after one interval.
func (c *scrubber) load() {
	b := make([]byte, scrubSize)
	f, err := c.s.o.FS.Open(path.Join(c.s.o.Dir, scrubName))
	if err == nil {
		n, _ := f.ReadAt(b, 0)
		_ = f.Close() // only read
		if c.decode(b[:n]) {
			total := c.total()
			c.change(func(st *ScrubState) { st.Total = total })
			return
		}
	}
	c.s.mu.Lock()
	c.since = time.Now()
	c.s.mu.Unlock()
	c.save()
}

// save writes the position of the scrub to its file. A failure does no harm.
func (c *scrubber) save() {
	if err := c.write(path.Join(c.s.o.Dir, scrubName), c.encode()); err != nil {
		c.s.o.Logger.Debug("place of the scrub not saved", "error", err)
	}
}

func (c *scrubber) write(name string, b []byte) error {
	fsys := c.s.o.FS
	if err := fsys.Remove(name + ".tmp"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := fsys.Create(name + ".tmp")
	if err != nil {
		return err
	}
	_, err = f.WriteAt(b, 0)
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	return fsys.Rename(name+".tmp", name)
}
