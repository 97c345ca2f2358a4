package reactor

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/servicestate/reaction/backlog"
	"github.com/waltz-log/waltz/waltz"
)

// Timers are the timers in a column.
type Timers struct {
	Writers []waltz.Header // of the kinds that change its table
	// Read returns the timers after one, sorted by their time and then by their row, from the
	// snapshot of x. After the zero Timer, it returns the first ones.
	Read func(ctx context.Context, x *reaction.Index, after Timer, limit int) ([]Timer, error)
}

// Timer is the value of a column in one row.
type Timer struct {
	At        time.Time
	Row       string // its key
	Partition waltz.Partition
}

// timerSearch records the due timers of a column. It reads them in passes, a page at each step,
// up to the first one that is not due.
//
// When that one is due, the next pass continues at the cursor. After the table has changed, a pass
// must begin at the first timer instead: a sweep. That also reads the due rows whose tasks are
// open or dead-lettered, which may be many. So sweeps read for at most a tenth of the time.
type timerSearch struct {
	*finder
	cursor   Timer     // the last due one that was read
	upcoming time.Time // the timer after that; zero if there is none
	passing  bool      // the pass has more pages

	sweeping bool
	swept    time.Time     // when the last sweep has ended
	reading  time.Duration // for how long it has read
	// failed has the partitions that have not taken a record in this pass. It skips them, and the
	// next sweep tries again.
	failed    map[waltz.Partition]bool
	recording retry.Job // reports the sweeps that keep failing in that way
}

const (
	// The sizes of a pass's first page and of its later ones. Most passes find few timers.
	firstPage, laterPage = 8, 256
	// sweepPauseMin is the least time between two sweeps.
	sweepPauseMin = 100 * time.Millisecond
	// sweepPauseMax is when a table is swept without news. The retry of a view's dead letter changes
	// rows, and is not in the log.
	sweepPauseMax = time.Minute
	// recordMax limits the wait for one partition, so that it does not hold up the others' timers.
	recordMax = 5 * time.Second
)

// watchTimers tells the finder of the transactions that may have set a timer. An outcome is among
// them, because a timer that was set again while its task was open needs a new one. So is a move of
// the horizon, which may have refused the record of an old timer.
func (l *lane) watchTimers(b *waltz.Batch) {
	if l.Timers == nil {
		return
	}
	outcomes := l.OutcomePrefix()
	for i := len(b.Transactions) - 1; i >= 0; i-- {
		c := &b.Transactions[i]
		if slices.Contains(l.Timers.Writers, c.Header) || strings.HasPrefix(c.Key, outcomes) || horizon.Is(l.Service, c.Header, c.Key) {
			l.finder.noteChange(l.Partition, c.ID)
			return
		}
	}
}

func (s *timerSearch) next() (time.Time, time.Duration) {
	if s.passing {
		return s.upcoming, 0
	}
	return s.upcoming, s.untilSweep()
}

func (s *timerSearch) untilSweep() time.Duration {
	pause := sweepPauseMax
	if s.changed.Load() {
		pause = sweepPauseMin
	}
	return max(pause, 9*s.reading) - time.Since(s.swept)
}

func (s *timerSearch) step(ctx context.Context, now time.Time) error {
	limit := laterPage
	if !s.passing {
		limit = firstPage
		if err := s.beginPass(ctx); err != nil {
			return err
		}
	}
	page, err := s.read(ctx, now, limit)
	if err != nil {
		return err
	}
	if s.sweeping {
		s.reading += page.took
	}
	for p, all := range page.unrecorded {
		if err := s.record(ctx, s.laneIn(p), all); err != nil {
			return err
		}
	}
	s.cursor = page.last
	s.upcoming = page.upcoming
	s.passing = page.more
	if s.sweeping && !s.passing {
		s.sweeping = false
		s.swept = time.Now()
		if len(s.failed) == 0 {
			s.recording.Reset()
		}
	}
	return nil
}

// beginPass makes the pass a sweep, if it is time for one.
func (s *timerSearch) beginPass(ctx context.Context) error {
	s.failed = map[waltz.Partition]bool{}
	if s.untilSweep() <= 0 {
		s.changed.Store(false)
		for _, p := range s.r.partitions {
			if !p.hasBegun() {
				continue
			}
			if err := s.r.waitFor(ctx, p.number, max(p.present, waltz.ID(s.changes[p.number].Load()))); err != nil {
				s.changed.Store(true)
				return err
			}
		}
		s.sweeping = true
		s.cursor = Timer{}
		s.reading = 0
	}
	s.passing = true
	return nil
}

// record opens the tasks of one partition. Only the end of ctx and a refusal end the pass.
func (s *timerSearch) record(ctx context.Context, l *lane, all []reaction.Due) error {
	limited, cancel := context.WithTimeout(ctx, recordMax)
	defer cancel()
	err := l.record(limited, nil, all, l.TimerKey)
	if err == nil || ctx.Err() != nil || errors.Is(err, ErrPaused) {
		return err
	}
	s.recording.Name = "record the due timers of " + s.Name
	s.recording.Failed(ctx, err)
	s.failed[l.Partition] = true
	s.changed.Store(true)
	s.reading = max(s.reading, pauseMax/10) // the next sweep waits as after other trouble
	if s.troubleWarning.due() {
		s.r.Logger.Warn("reactions wait for the log or the database", "reaction", s.Name, "partition", l.Partition, "error", err)
	}
	return nil
}

// timerPage is what one snapshot says about the timers after the cursor.
type timerPage struct {
	unrecorded map[waltz.Partition][]reaction.Due // due timers without a task
	last       Timer                              // the last due one, or the cursor
	upcoming   time.Time                          // the first that is not due
	more       bool
	took       time.Duration // without the wait for the snapshot, which is long after a failover
}

func (s *timerSearch) read(ctx context.Context, now time.Time, limit int) (page timerPage, _ error) {
	err := s.r.index(ctx, func(ctx context.Context, x *reaction.Index) error {
		began := time.Now()
		all, err := s.Timers.Read(ctx, x, s.cursor, limit)
		if err != nil {
			return err
		}
		page = timerPage{unrecorded: map[waltz.Partition][]reaction.Due{}, last: s.cursor, more: len(all) == limit}
		for _, t := range all {
			if t.At.After(now) {
				page.upcoming = t.At
				page.more = false
				break
			}
			page.last = t
			if s.current(x, t.Partition) && !s.failed[t.Partition] {
				page.unrecorded[t.Partition] = append(page.unrecorded[t.Partition], reaction.Due{At: t.At, Row: t.Row})
			}
		}
		for p, due := range page.unrecorded {
			timers := backlog.Timers{Lane: s.laneIn(p).Lane, Log: s.r.Log}
			if page.unrecorded[p], err = timers.WithoutTask(ctx, x, s.r.Host.Horizon(p), due); err != nil {
				return err
			}
		}
		page.took = time.Since(began)
		return nil
	})
	return page, err
}

// current reports whether a snapshot is past the rebuild of a partition, which passes through old
// timers. If not, the partition will ask for a sweep when it begins.
func (s *timerSearch) current(x *reaction.Index, p waltz.Partition) bool {
	in := s.r.byNumber[p]
	return in != nil && in.hasBegun() && x.Mark(p) >= in.present
}
