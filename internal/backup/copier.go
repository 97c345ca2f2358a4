package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/waltz"
)

const (
	// streamsMax is how many partitions are read at a time. Each holds about 1 MiB.
	streamsMax = 16
	// asksMax is how many high-water marks are asked for at a time.
	asksMax = 256
	// confirmMax is the number of partitions up to which each round takes a recovery point. With
	// more, rounds take one less often. The others copy what the servers report.
	confirmMax = 64
	// quietRounds is the number of rounds between the things that an idle backup does, too: it asks for
	// the names of kinds and the retention, and compares the last stamps. It is also the number of
	// ticks between two heads.
	quietRounds = 10
)

// copier copies a log to an open backup, in rounds. A round starts a task for each partition that has
// none. The task asks where the partition ends, and adds its records to the writer. So a partition that
// does not answer holds up no other. Only the goroutine of run writes to the store: at the end of a round,
// and when an object is full. Meanwhile the tasks fill the next object.
type copier struct {
	r       *run
	tasks   sync.WaitGroup
	fail    context.CancelCauseFunc
	asks    chan struct{} // has a token for each running call
	streams chan struct{} // has a token for each running read
	full    chan struct{} // has a token if the next object is full

	// Only run uses these.
	headAt    time.Time // when the last head was written
	headDue   bool      // the head must be written at the end of the round
	headPacks bool      // the last head says that the backup has packs
	lacked    txn.ID    // how many transactions the last head lacked

	mu         sync.Mutex
	w          *Writer
	partitions []progress
	spared     hole.List      // holes of the log whose transactions this backup has
	surveying  bool           // a recovery point is being taken
	pending    *RecoveryPoint // taken, but the writer lacks some of its records
	logEnds    []txn.ID       // by the last survey
	newStamp   bool           // the next object has a stamp that is new in its partition
	room       chan struct{}  // closed and replaced when an object is sealed
}

// progress is what the copier knows of a partition.
type progress struct {
	busy     bool      // it has a task
	current  time.Time // what was acknowledged before this time was added, by the word of its server
	compared int       // the round in which its last stamp was compared
}

func newCopier(r *run, w *Writer) *copier {
	return &copier{
		r: r, w: w, partitions: make([]progress, w.Partitions), room: make(chan struct{}),
		asks: make(chan struct{}, asksMax), streams: make(chan struct{}, streamsMax), full: make(chan struct{}, 1),
	}
}

func (c *copier) run(ctx context.Context) error {
	ctx, c.fail = context.WithCancelCause(ctx)
	defer c.tasks.Wait()
	defer c.fail(nil)
	if !c.r.Follow {
		return c.once(ctx)
	}
	for round, pace := 0, c.r.Interval; ; round++ {
		before := c.r.result.Added.Bytes
		due, cancel := context.WithTimeout(ctx, pace)
		err := c.follow(ctx, round, due.Done())
		cancel()
		if err != nil {
			return err
		}
		pace = c.r.nextPace(pace, c.r.result.Added.Bytes-before)
	}
}

// nextPace returns the length of the next round, after one that has found some bytes. A busy log gets
// shorter rounds, of three quarters of an object each. Then the servers still have the records in memory.
func (o *Options) nextPace(last time.Duration, bytes int64) time.Duration {
	fitting := float64(last) * float64(o.ObjectBytes) * 0.75 / float64(max(bytes, 1))
	return max(o.Interval/8, time.Duration(min(fitting, float64(o.Interval))))
}

// once does a single round, however long it takes.
func (c *copier) once(ctx context.Context) error {
	named := make(chan error, 1)
	c.tasks.Go(func() { named <- c.addSettings(ctx) })
	if err := c.wait(ctx, c.start(ctx, 0), nil); err != nil {
		return err
	}
	if err := <-named; err != nil && ctx.Err() == nil { // the records are complete without them
		c.r.Logger.Warn("the backup may lack declarations, names of kinds or the retention, a later run adds them", "error", err)
	}
	c.headDue = true
	if err := c.flush(ctx, true); err != nil {
		return err
	}
	// If another writer is ahead, its head may just have been replaced with an older one.
	if _, err := get(ctx, c.r.store, objectName(c.w.objects)); err == nil {
		return ErrOvertaken
	} else if !isMissing(err) {
		return err
	}
	return nil
}

// follow does one round, and returns when the next one is due.
func (c *copier) follow(ctx context.Context, round int, due <-chan struct{}) error {
	if time.Since(c.headAt) >= quietRounds*c.r.tick() {
		c.headDue = true
	}
	if round%quietRounds == 0 {
		c.tasks.Go(func() {
			if err := c.addSettings(ctx); err != nil {
				c.r.Logger.Debug("the backup's names of kinds or its retention may be out of date", "error", err)
			}
		})
	}
	if err := c.wait(ctx, c.start(ctx, round), due); err != nil {
		return err
	}
	if err := c.flush(ctx, true); err != nil {
		return err
	}
	return c.wait(ctx, nil, due)
}

// wait stores full objects until one of two channels is closed.
func (c *copier) wait(ctx context.Context, done, due <-chan struct{}) error {
	for {
		select {
		case <-c.full:
			if err := c.flush(ctx, false); err != nil {
				return err
			}
			continue
		case <-done:
		case <-due:
		case <-ctx.Done():
		}
		return context.Cause(ctx)
	}
}

// start starts the tasks of a round. The channel is closed when they have ended.
func (c *copier) start(ctx context.Context, round int) <-chan struct{} {
	done := make(chan struct{})
	c.tasks.Go(func() {
		defer close(done)
		began := time.Now()
		marks, confirmed := c.marks(ctx, round)
		var tasks sync.WaitGroup
		defer tasks.Wait()
		c.mu.Lock()
		defer c.mu.Unlock()
		for i := range c.partitions {
			p, state, end := txn.Partition(i), &c.partitions[i], c.w.Ends[i]
			mark, known := marks[p]
			t := task{partition: p, end: end, began: began, mark: mark, confirm: !known || mark < end.Last}
			t.compare = (t.confirm || confirmed) && round >= state.compared+quietRounds
			switch {
			case state.busy:
			case !t.confirm && !t.compare && mark == end.Last:
				state.current = began
			default:
				if t.compare {
					state.compared = round
				}
				state.busy = true
				tasks.Go(func() { c.end(ctx, t, c.copy(ctx, t)) })
			}
		}
	})
	return done
}

// surveyEvery returns the number of rounds from one recovery point to the next.
func (r *run) surveyEvery() int { return (r.client.Partitions() + confirmMax - 1) / confirmMax }

// marks returns the high-water marks for a round. Some or all may be missing.
func (c *copier) marks(ctx context.Context, round int) (_ map[txn.Partition]txn.ID, confirmed bool) {
	patience := max(c.r.Interval, time.Second) / 2
	if marks := c.idleMarks(ctx, round, patience); marks != nil {
		return marks, false
	}
	if round%c.r.surveyEvery() == 0 {
		return c.surveyed(ctx, patience), true
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return c.r.client.ReportedHighWaterMarks(ctx), false
}

// task is the work of one round on one partition.
type task struct {
	partition txn.Partition
	end       End
	began     time.Time
	mark      txn.ID // up to where to copy, unless confirm is set
	confirm   bool   // ask for a confirmed high-water mark
	compare   bool   // compare the last stamp even if there is nothing to copy
}

func (c *copier) copy(ctx context.Context, t task) error {
	if t.confirm {
		err := limited(ctx, c.asks, func() (err error) {
			t.mark, err = c.r.confirmedMark(ctx, t.partition)
			return err
		})
		if err != nil {
			return err
		}
	}
	switch {
	case t.mark < t.end.Last:
		return c.r.explainLoss(t.partition, t.end.Last, waltz.ErrOutOfRange)
	case t.mark > t.end.Last:
		c.r.Monitor.wanted(t.partition, t.mark)
		return limited(ctx, c.streams, func() error { return c.read(ctx, t) })
	case t.compare:
		return limited(ctx, c.streams, func() error { return c.r.compare(ctx, t.partition, t.end) })
	}
	return nil
}

// limited calls f as soon as tokens has room.
func limited(ctx context.Context, tokens chan struct{}, f func() error) error {
	select {
	case tokens <- struct{}{}:
		defer func() { <-tokens }()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// read adds a partition's records up to the task's mark.
func (c *copier) read(ctx context.Context, t task) error {
	err := c.r.copyRecords(ctx, Range{t.partition, t.end.Last + 1, t.mark}, t.end.Stamp, func(f frame) error {
		c.r.upkeep.packer.saw(f)
		return c.add(ctx, f)
	})
	if !errors.Is(err, waltz.ErrTrimmed) {
		return err
	}
	switch end, passed, failed := c.passHole(ctx, t.partition); {
	case failed != nil:
		return failed
	case !passed:
		return fmt.Errorf("%w: %w. Keep %s, which has the log up to the gap. Back up to a new, empty destination, and often enough for the log's retention",
			ErrOutrun, err, c.r.store)
	case end.Last < t.mark:
		t.end = end
		return c.read(ctx, t)
	}
	return nil
}

// add adds a frame to the next object, as soon as that is not full.
func (c *copier) add(ctx context.Context, f frame) error {
	c.mu.Lock()
	for c.fullLocked() {
		room := c.room
		c.mu.Unlock()
		select {
		case <-room:
		case <-ctx.Done():
			return ctx.Err()
		}
		c.mu.Lock()
	}
	defer c.mu.Unlock()
	c.newStamp = c.newStamp || f.LastStamp != c.w.Ends[f.Partition].Stamp
	err := c.w.addChecked(f)
	if c.fullLocked() {
		parallel.Wake(c.full)
	}
	return err
}

func (c *copier) fullLocked() bool { return len(c.w.buf)-prefixSize >= c.r.ObjectBytes }

// end ends a task.
func (c *copier) end(ctx context.Context, t task, err error) {
	switch {
	case err == nil || ctx.Err() != nil:
	case final(err) || !c.r.Follow:
		c.fail(err)
	default:
		c.r.trouble(ctx, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	state := &c.partitions[t.partition]
	state.busy = false
	if err != nil {
		return
	}
	state.current = t.began
}

// addSettings adds the names of kinds, the declarations and the retention. It waits for only half of the timeout, so
// that finish has time left to store the transactions while the log's metadata is unreachable.
func (c *copier) addSettings(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.r.Timeout/2)
	defer cancel()

	// The settings are independent, so one that can't be read does not keep the others out of the backup.
	retention, retentionErr := c.r.client.Retention(ctx)
	kinds, kindsErr := c.r.client.Kinds(ctx)
	holesErr := c.addHoles(ctx, retention)
	declarations, _, declarationsErr := c.r.client.Declarations(ctx)
	err := cmp.Or(kindsErr, holesErr, declarationsErr)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.w.AddKinds(slices.Collect(maps.Values(kinds)))
	c.w.setDeclarations(contract.ForBackup(declarations))
	c.w.setLocksMax(c.r.client.Limits().LocksMax)
	if retentionErr == nil {
		c.w.setRetention(limitsOf(retention))
		c.w.setPacks(retention.Archive != "")
	}
	return cmp.Or(retentionErr, err)
}

// flush stores what was added. At the end of a round, it also writes the head if that is due.
func (c *copier) flush(ctx context.Context, endOfRound bool) error {
	s, current, newStamp := c.seal()
	if err := c.store(ctx, s, newStamp, endOfRound); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	if c.r.Monitor.current(current) {
		c.r.endTrouble()
		c.r.Logger.Info("backup has caught up")
	}
	return nil
}

// seal ends the next object. current is the oldest of the partitions' times.
func (c *copier) seal() (s sealed, current time.Time, newStamp bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	current = slices.MinFunc(c.partitions, func(a, b progress) int { return a.current.Compare(b.current) }).current
	c.reachLocked()
	s, newStamp, c.newStamp = c.w.seal(), c.newStamp, false
	select {
	case <-c.full:
	default:
	}
	close(c.room)
	c.room = make(chan struct{})
	return s, current, newStamp
}

func (c *copier) store(ctx context.Context, s sealed, newStamp, endOfRound bool) error {
	before := c.r.result.Point
	moved := s.Point != nil && (before == nil || !slices.Equal(s.Point.Mark, before.Mark))
	// Without an object, only the head can have the recovery point.
	c.headDue = c.headDue || moved && s.records == nil
	// Verify and Prune take the holes from the head.
	c.headDue = c.headDue || !slices.Equal(s.Holes, c.r.result.Holes)
	// Packs are made only when the head has their format, which older releases refuse.
	withHead := endOfRound && c.headDue || s.Packs && !c.headPacks ||
		s.records != nil && c.w.objects%stateEvery == 0 && time.Since(c.headAt) >= c.r.Interval ||
		!endOfRound && time.Since(c.headAt) >= quietRounds*c.r.tick() // a long round shows that it moves
	if s.records == nil && !withHead {
		return nil
	}
	if newStamp {
		if err := c.r.compareAll(ctx, s.Ends); err != nil {
			return err
		}
	}
	// A full object is stored without this request, but not all of a long round.
	if endOfRound || withHead {
		if err := c.r.checkPresent(ctx); err != nil {
			return err
		}
	}
	// The keys come first, so that no crash leaves a record without its key.
	if c.r.SaveKeys != nil {
		if err := c.r.SaveKeys(ctx, c.r.client, presentStore{c.r.store}, s.Declarations, s.records[min(prefixSize, len(s.records)):], endOfRound && !c.r.Follow); err != nil {
			return err
		}
	}
	if err := c.w.writeObject(ctx, s); err != nil {
		return err
	}
	c.r.count(s)
	if withHead {
		s.beat = c.heartbeat(&s.State)
		if err := c.w.writeHead(ctx, s); err != nil {
			return err
		}
		c.headAt = time.Now()
		c.headDue = c.headDue && !endOfRound
		c.headPacks = s.Packs
	}
	c.r.upkeep.reach(c.w.stored(s))
	return nil
}
