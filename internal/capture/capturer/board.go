package capturer

import (
	"cmp"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
)

// board has the status of a capturer. Sessions write it, and anybody may read it.
type board struct {
	logger  *slog.Logger
	poll    time.Duration
	started chan struct{}
	start   func() // closes started

	needed    atomic.Int64
	position  atomic.Uint64
	unchanged atomic.Uint64 // the source has no changes between position and here

	transactions, changes, copiedRows, copiesStarted, bytes, retries atomic.Int64

	mu       sync.Mutex
	status   Status
	flushed  capture.LSN // by the source
	current  time.Time   // when the source was where the stream is, by this machine's clock
	measured time.Time   // when the slot was read
	level    bool        // the stream lacked nothing at that time
}

func newBoard(logger *slog.Logger, poll time.Duration) *board {
	b := &board{logger: logger, poll: poll, started: make(chan struct{}), status: Status{State: Starting}, current: time.Now(), measured: time.Now()}
	b.start = sync.OnceFunc(func() { close(b.started) })
	return b
}

// enter sets the state, and logs what is new.
func (b *board) enter(state State, problem string) {
	b.mu.Lock()
	was := b.status
	b.status.State = state
	b.status.Problem = problem
	b.mu.Unlock()
	switch {
	case problem != "" && problem != was.Problem:
		b.logger.Warn("the capturer has a problem", "state", state, "problem", problem)
	case state != was.State:
		b.logger.Info("the capturer's state has changed", "state", state)
	}
	if state != Stopped {
		b.start()
	}
}

func (b *board) retry(err error) {
	b.retries.Add(1)
	b.enter(Retrying, err.Error())
}

// show sets the state of a session that runs. trouble says why a copy or a commit can't finish, or is "".
func (b *board) show(m *capture.Manifest, trouble string) {
	var copies []CopyStatus
	for i := range m.Tables {
		if t := &m.Tables[i]; unfinished(t) {
			copies = append(copies, CopyStatus{Table: t.TableName, Reason: t.Copy.Reason, Rows: t.Copy.Rows, Estimate: t.Copy.Estimate})
		}
	}
	b.mu.Lock()
	b.status.Copies = copies
	b.mu.Unlock()
	state := Streaming
	if len(copies) > 0 {
		state = Copying
	}
	b.enter(state, lines(m.Problem, trouble))
}

// stalls sets [Status.Stall], and logs a new one.
func (b *board) stalls(why string) {
	b.mu.Lock()
	was := b.status.Stall
	b.status.Stall = why
	b.mu.Unlock()
	if why != "" && why != was {
		b.logger.Warn("the capturer does not keep up", "problem", why)
	}
}

// looked notes how far the stream is behind the source.
func (b *board) looked(flushed capture.LSN, lag time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.flushed = flushed
	b.current = time.Now().Add(-lag)
	b.level = lag == 0
}

// passes notes that the source has no changes between two positions. That counts once the log has the first one.
func (b *board) passes(from, to capture.LSN) {
	if b.position.Load() >= uint64(from) {
		b.unchanged.Store(uint64(to))
	}
}

// reached returns the position up to which the log has all changes.
func (b *board) reached() capture.LSN { return capture.LSN(max(b.position.Load(), b.unchanged.Load())) }

// holds notes the WAL that the slot holds.
func (b *board) holds(slot pgsource.Slot) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.status.WALBytes = slot.HeldBytes
	b.flushed = cmp.Or(slot.Current, b.flushed)
	b.measured = time.Now()
}

// stale reports whether the slot should have been read again by now.
func (b *board) stale() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return time.Since(b.measured) > 2*b.poll
}

func (b *board) read() Status {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.status
	s.Position = capture.LSN(b.position.Load())
	s.LagBytes = max(int64(b.flushed)-int64(b.reached()), 0)
	s.Lag = time.Since(b.current)
	running := s.State == Streaming || s.State == Copying
	if s.State == Standby || running && b.level && s.Lag < 2*b.poll+time.Second {
		s.Lag = 0
	}
	s.Counts = Counts{
		Transactions: b.transactions.Load(), Changes: b.changes.Load(), CopiedRows: b.copiedRows.Load(),
		CopiesStarted: b.copiesStarted.Load(), Bytes: b.bytes.Load(), Retries: b.retries.Load(),
	}
	return s
}
