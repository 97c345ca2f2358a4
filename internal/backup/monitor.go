package backup

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// warnEvery is the time after which lasting trouble is logged again.
const warnEvery = time.Minute

// Monitor tells how one call of [Run] is doing. Its methods may be called concurrently.
type Monitor struct {
	mu       sync.Mutex
	status   Status
	upTo     time.Time // what was acknowledged before it is stored; zero if that is not known
	began    time.Time
	marks    []txn.ID // by partition: the highest ID that the log is known to have
	failedAt time.Time
	warnedAt time.Time

	discarded int64            // number of records below the backup's first
	packed    int64            // number of records up to the ends of the packs; -1 without packs
	dueSince  time.Time        // when packs became due that are not made yet; zero if none are
	checkedAt time.Time        // when the last full check ended, or the first began; zero without packs
	jobs      map[string]error // the failures of jobs that have not worked since
}

// Status is what a [Monitor] knows.
type Status struct {
	// Lag is the age of the oldest acknowledged transaction that the backup may lack. Until the first
	// copy is complete, it is the time since the start.
	Lag      time.Duration
	Stored   int64  // number of records in the backup
	Known    int64  // number of records that the log is known to have
	Added    Counts // by this process
	Failures int64  // number of reads and writes that have failed, and were tried again
	Trouble  error  // the last failure, until the backup has got past it

	CheckEvery time.Duration // as in [Options]

	// The rest is zero without packs.
	Packs        int64         // number of packs that this process has made
	Unpacked     int64         // number of records that are only in small objects
	PackLag      time.Duration // how long packs have been due
	Damaged      int64         // number of objects that are known to be damaged, and are not repaired
	Repaired     int64         // number of objects that this process has repaired
	Checked      int64         // bytes that this process has checked
	CheckAge     time.Duration // since the last full check ended, or else since the first began
	Pruned       int64         // number of small objects that this process has deleted
	NeedsEarlier bool          // the beginning of the log is only in an earlier backup
	JobTrouble   error         // why packing, checking or pruning fails now
}

// NewMonitor returns a monitor for [Options].
func NewMonitor() *Monitor {
	return &Monitor{began: time.Now(), packed: -1, jobs: map[string]error{}}
}

// Status returns how the backup is doing now.
func (m *Monitor) Status() Status {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.status
	if s.Lag = time.Since(m.began); !m.upTo.IsZero() {
		s.Lag = max(0, time.Since(m.upTo))
	}
	for _, mark := range m.marks {
		s.Known += int64(mark + 1)
	}
	s.Known = max(s.Known-m.discarded, s.Stored)
	if m.packed >= 0 {
		s.Unpacked = max(0, s.Stored+m.discarded-m.packed)
	}
	if !m.dueSince.IsZero() {
		s.PackLag = time.Since(m.dueSince)
	}
	if !m.checkedAt.IsZero() {
		s.CheckAge = max(0, time.Since(m.checkedAt))
	}
	for _, job := range slices.Sorted(maps.Keys(m.jobs)) {
		s.JobTrouble = errors.Join(s.JobTrouble, fmt.Errorf("%s: %w", job, m.jobs[job]))
	}
	return s
}

func (m *Monitor) opened(s *State) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.status.Stored, _ = s.Size()
	m.marks = m.marks[:0]
	m.discarded = -m.status.Stored
	for _, e := range s.Ends {
		m.marks = append(m.marks, e.Last)
		m.discarded += int64(e.Last + 1)
	}
	// A time in the future is from a wrong clock, and would hide the lag.
	if t := s.Complete().Time(); s.Complete() != 0 && t.After(m.upTo) && t.Before(time.Now()) {
		m.currentLocked(t)
	}
}

func (m *Monitor) wanted(p txn.Partition, mark txn.ID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.marks[p] = mark
}

func (m *Monitor) stored(r *Result) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.status.Added = r.Added
	m.status.Stored, _ = r.Size()
}

// current notes that everything is stored that was acknowledged before t. It reports whether that
// ends trouble.
func (m *Monitor) current(t time.Time) (recovered bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.currentLocked(t)
}

func (m *Monitor) currentLocked(t time.Time) (recovered bool) {
	if !t.IsZero() {
		m.upTo = t
	}
	if recovered = m.status.Trouble != nil && t.After(m.failedAt); recovered {
		m.status.Trouble = nil
	}
	return recovered
}

// Failed notes a failure, and reports whether to log it.
func (m *Monitor) Failed(err error) (news bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.failedAt = time.Now()
	if news = m.status.Trouble == nil || m.failedAt.Sub(m.warnedAt) >= warnEvery; news {
		m.warnedAt = m.failedAt
	}
	m.status.Trouble = err
	m.status.Failures++
	return news
}

// update changes the status.
func (m *Monitor) update(change func(*Status)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change(&m.status)
}

func (m *Monitor) setPacked(records int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.packed = records
}

func (m *Monitor) addPacked(records int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.packed += records
}

// packsDue notes that packs are due, or that all are made.
func (m *Monitor) packsDue(due bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !due {
		m.dueSince = time.Time{}
	} else if m.dueSince.IsZero() {
		m.dueSince = time.Now()
	}
}

func (m *Monitor) checked(at time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.checkedAt = at
}

// jobEnded notes the result of a job's step, and reports whether that ends its trouble.
func (m *Monitor) jobEnded(job string, err error) (recovered bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil {
		recovered = m.jobs[job] != nil
		delete(m.jobs, job)
		return recovered
	}
	m.jobs[job] = err
	m.status.Failures++
	return false
}
