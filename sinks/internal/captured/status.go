package captured

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/waltz"
)

// State says what a sink is doing.
type State string

// The states.
const (
	NotRunning State = "not running"
	Waiting    State = "waiting"    // for the capturer or the target
	Copying    State = "copying"    // it fills a new version
	Publishing State = "publishing" // it fills the views of a new version, or waits for readers
	Following  State = "following"  // readers see each change
	Held       State = "held"       // by a verification
	Paused     State = "paused"
	Stopped    State = "stopped" // by a problem; it tries again
)

// Status describes a captured sink.
type Status struct {
	State   State  `json:"state"`
	Detail  string `json:"detail,omitempty"`  // what it waits for, or how far a large transaction is
	Problem string `json:"problem,omitempty"` // why it has stopped, with a remedy
	// CapturerProblem says why the sink's own capturer can't continue. A stored status also has that of a shared
	// capturer, if it stops the sink.
	CapturerProblem string `json:"capturer_problem,omitempty"`
	// OtherViews means that the running sink has other views than the file. Only a stored status has it.
	OtherViews bool `json:"other_views,omitempty"`
	Progress
}

// Progress says what readers see, and how far a new version is.
type Progress struct {
	Version      int         `json:"version"`                // that readers see, or 0
	Position     capture.LSN `json:"position,omitzero"`      // of the source, whose state they see
	PositionTime time.Time   `json:"position_time,omitzero"` // when the source was there, by its own clock

	NewVersion int            `json:"new_version,omitempty"` // that is being made
	Reason     string         `json:"reason,omitempty"`      // for it
	Copies     []CopyProgress `json:"copies,omitempty"`      // that it still needs
}

// CopyProgress says how much of a table's copy a new version has.
type CopyProgress struct {
	Table    string `json:"table"`
	Rows     int64  `json:"rows"`
	Estimate int64  `json:"estimate"` // of all rows; 0 if it is not known
}

// progress returns the progress of a state.
func (s *Store) progress(ctx context.Context, st *state) (p Progress, err error) {
	if shown := st.shown(); shown != nil {
		p = Progress{Version: shown.Version, Position: shown.LSN, PositionTime: shown.Time}
	}
	newest := st.newest()
	if newest == nil || newest.Shown || newest.Ended {
		return p, nil
	}
	v, err := s.load(ctx, newest)
	if err != nil {
		return p, err
	}
	p.NewVersion = v.Version
	p.Reason = v.Reason
	for _, t := range v.catalog.Tables {
		if slices.Contains(v.Pending, t.ID) {
			p.Copies = append(p.Copies, CopyProgress{Table: t.String(), Rows: v.copied(&t), Estimate: t.Copy.Estimate})
		}
	}
	return p, nil
}

// copied returns about how many rows of a table's copy the version has. Before it has come to the manifest of
// its plan, that can only be estimated from its place in the log.
func (v *version) copied(t *capture.Table) int64 {
	if v.Record >= v.Manifest || v.Manifest <= t.Copy.After {
		return t.Copy.Rows
	}
	share := float64(max(v.Record-t.Copy.After, 0)) / float64(v.Manifest-t.Copy.After)
	return int64(share * float64(t.Copy.Rows))
}

// Status reads the status from the target. found is false if the sink has never run.
func (s *Store) Status(ctx context.Context) (_ Status, found bool, err error) {
	if found, err := s.exists(ctx); !found || err != nil {
		return Status{}, false, err
	}
	st, err := s.look(ctx)
	if err != nil {
		return Status{}, true, err
	}
	status := Status{State: NotRunning, Problem: st.report.Problem}
	if st.running {
		status = Status{State: st.report.State, Detail: st.report.Detail, Problem: st.report.Problem, CapturerProblem: st.report.CapturerProblem}
	}
	if st.busy && (status.State == Following || status.State == Publishing) {
		status.Detail = "applying a large transaction; the sink's log output has the progress"
	}
	if s.hasOtherViews(st) {
		status.OtherViews = st.running
		status.dropProblem()
	}
	status.Progress, err = s.progress(ctx, st)
	return status, true, err
}

// dropProblem removes a problem that comes from an earlier file, because it may quote lines that were corrected
// since. If that file is still running, the remedy is a restart.
func (s *Status) dropProblem() {
	if s.Problem == "" {
		return
	}
	if strings.Contains(s.Problem, s.CapturerProblem) {
		s.CapturerProblem = ""
	}
	s.Problem = ""
	if s.OtherViews {
		s.Problem = ErrOtherViews.Error()
	}
}

// Monitor has what a process knows of its running sink. Its zero value is ready. Its methods may be called
// concurrently, and do no I/O.
type Monitor struct {
	needed atomic.Int64

	mu       sync.Mutex
	report   report
	progress Progress
	rebuilds int64 // as last read
	applier  tables.Applier

	applying       string // the progress of a large transaction, or ""
	applyingLogged time.Time
}

// Needed returns the lowest ID in [capture.Partition] that the sink needs. It is 0 until that is known.
func (m *Monitor) Needed() waltz.ID { return waltz.ID(m.needed.Load()) }

// Status returns the status. It is at most a second old.
func (m *Monitor) Status() Status {
	m.mu.Lock()
	defer m.mu.Unlock()
	status := Status{State: m.report.State, Detail: m.report.Detail, Problem: m.report.Problem, Progress: m.progress}
	status.State = cmp.Or(status.State, NotRunning)
	if status.State != Copying { // a copy has its own progress
		status.Detail = cmp.Or(m.applying, status.Detail)
	}
	return status
}

// BetweenBatches implements [tables.Batcher] for the last applier.
func (m *Monitor) BetweenBatches(ctx context.Context, write func() error) error {
	if db := tables.SoleWriter(m.lastApplier()); db != nil {
		return db.BetweenBatches(ctx, write)
	}
	return write()
}

// lastApplier returns the last applier, or nil. It may be closed.
func (m *Monitor) lastApplier() tables.Applier {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.applier
}

// Partitions returns the status of the last applier, or nil.
func (m *Monitor) Partitions() []applier.PartitionStatus {
	a := m.lastApplier()
	if a == nil {
		return nil
	}
	return a.Status()
}

// Shows reports whether readers see a transaction of the log.
func (m *Monitor) Shows(id waltz.ID) bool {
	m.mu.Lock()
	a, state := m.applier, m.report.State
	m.mu.Unlock()
	return a != nil && state == Following && a.Status()[0].HighWaterMark >= id
}

func (m *Monitor) setApplier(a tables.Applier) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.applier = a
}

func (m *Monitor) show(p Progress, rebuilds int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.progress = p
	m.rebuilds = rebuilds
}

// set changes the report, and returns whether it differs from the last one.
func (m *Monitor) set(r report) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	r.Rebuilds = m.report.Rebuilds
	changed := r != m.report
	r.Rebuilds = m.rebuilds
	m.report = r
	return changed
}

func (m *Monitor) lastReport() report {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.report
}
