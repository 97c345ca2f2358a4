package applier

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/guard"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// memory is a simple model of a database. Rows and effects are in maps, and an SQL
// transaction is a copy.
type memory struct {
	driver.Marks // nil: these tests need only the methods below

	mu      sync.Mutex
	rows    map[waltz.Partition]driver.Row
	letters map[waltz.Partition][]Letter // open, ascending
	state   effects
	trap    func(*driver.Step[*memoryTx]) fate // nil: all goes well
}

// fate is what the test does with a step.
type fate int

const (
	well      fate = iota
	fails          // trouble that passes
	lost           // the request to commit is lost
	unheard        // the answer is lost
	overtaken      // another instance does the same step first
)

// effects is the content of the view.
type effects struct {
	applied map[waltz.Partition][]waltz.ID
	keys    map[waltz.Partition]map[string]waltz.ID
	dead    map[waltz.Partition][]waltz.ID
}

type memoryTx struct {
	g       guard.Guard
	applied []waltz.ID
}

var (
	errMemory  = errors.New("memory's own")
	errPoison  = errors.New("poison")
	errUnheard = WithClass(ClassUnknown, errMemory)
)

func newMemory() *memory {
	return &memory{rows: make(map[waltz.Partition]driver.Row), letters: make(map[waltz.Partition][]Letter), state: effects{
		make(map[waltz.Partition][]waltz.ID), make(map[waltz.Partition]map[string]waltz.ID), make(map[waltz.Partition][]waltz.ID),
	}}
}

func (t *memoryTx) apply(id waltz.ID, poison bool) error {
	if err := t.g.Open(); err != nil {
		return err
	}
	if poison {
		return t.g.Fail(errPoison)
	}
	t.applied = append(t.applied, id)
	return nil
}

func (m *memory) Load(_ context.Context, v driver.Identity, partitions int, _ []waltz.Partition) ([]driver.Row, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var rows []driver.Row
	for p := range waltz.Partition(partitions) {
		if _, ok := m.rows[p]; !ok {
			m.rows[p] = driver.Row{Ref: driver.Ref{Identity: v, Number: int64(p), Partition: p}, HighWaterMark: waltz.None, FirstOpen: waltz.None}
		}
		rows = append(rows, m.rows[p])
	}
	return rows, nil
}

func (m *memory) Read(_ context.Context, r driver.Ref) (driver.Row, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	row := m.rows[r.Partition]
	row.Open, row.Held, row.FirstOpen = 0, 0, waltz.None
	for i := range m.letters[r.Partition] {
		countOpen(&row, &m.letters[r.Partition][i])
	}
	return row, nil
}

func (m *memory) Apply(ctx context.Context, s *driver.Step[*memoryTx]) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := well
	if m.trap != nil {
		f = m.trap(s)
	}
	switch f {
	case fails:
		return WithClass(ClassRetry, errMemory)
	case lost:
		return errUnheard
	case overtaken:
		if err := m.applyLocked(ctx, s); err != nil {
			return err
		}
	}
	err := m.applyLocked(ctx, s)
	if err == nil && f == unheard {
		return errUnheard
	}
	return err
}

func (m *memory) applyLocked(ctx context.Context, s *driver.Step[*memoryTx]) error {
	row := m.rows[s.Partition]
	if row.Epoch != s.Epoch || s.Retried == nil && row.HighWaterMark != s.Old {
		return driver.ErrLost
	}
	for _, id := range s.Retried {
		if i := m.letterLocked(s.Partition, id); i < 0 || m.letters[s.Partition][i].State == LetterDead {
			return driver.ErrLost
		}
	}
	tx := &memoryTx{}
	if err := tx.g.End(s.Work(ctx, tx)); err != nil {
		return err
	}
	for _, id := range s.Retried {
		i := m.letterLocked(s.Partition, id)
		m.letters[s.Partition] = slices.Delete(m.letters[s.Partition], i, i+1)
	}
	if s.Retried != nil {
		row.Epoch++
	} else {
		row.HighWaterMark = s.New
	}
	m.state.applied[s.Partition] = append(m.state.applied[s.Partition], tx.applied...)
	if m.state.keys[s.Partition] == nil {
		m.state.keys[s.Partition] = make(map[string]waltz.ID)
	}
	for _, k := range s.Keys {
		if _, taken := m.state.keys[s.Partition][k.Key]; !taken {
			m.state.keys[s.Partition][k.Key] = k.ID
		}
	}
	for _, l := range s.Letters {
		if l.State == LetterDead {
			m.state.dead[s.Partition] = append(m.state.dead[s.Partition], l.ID)
		}
		m.letters[s.Partition] = append(m.letters[s.Partition], l)
	}
	row.Release = s.Release
	m.rows[s.Partition] = row
	return nil
}

func (m *memory) Snapshot(ctx context.Context, r driver.Ref, key string, read func(context.Context, *effects, txcontext.State) error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	at := txcontext.State{Mark: m.rows[r.Partition].HighWaterMark, Done: waltz.None, Open: len(m.letters[r.Partition]), Epoch: m.rows[r.Partition].Epoch}
	if id, ok := m.state.keys[r.Partition][key]; ok {
		at.Done = id
	}
	return read(ctx, &m.state, at)
}

func (m *memory) EachKey(_ context.Context, r driver.Ref, _ waltz.ID, each func(string)) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key := range m.state.keys[r.Partition] {
		each(key)
	}
	return nil
}

func (m *memory) Acquire(_ context.Context, r driver.Ref, owner string, _ time.Duration) (driver.Row, bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	row := m.rows[r.Partition]
	row.Owner = owner
	m.rows[r.Partition] = row
	return row, true, nil
}

func (m *memory) Note(context.Context, driver.Ref, int64, string, string) error { return nil }

func (m *memory) DeadSince(context.Context, driver.Identity, time.Duration) (int, error) {
	return 0, nil
}

func (m *memory) letterLocked(p waltz.Partition, id waltz.ID) int {
	return slices.IndexFunc(m.letters[p], func(l Letter) bool { return l.ID == id })
}

func (m *memory) Rows(context.Context, string) ([]driver.Row, error) { return nil, nil }

func (m *memory) List(_ context.Context, r driver.Ref, q LetterQuery) (out []Letter, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, l := range m.letters[r.Partition] {
		if l.ID >= q.From && len(out) < q.Limit {
			if !q.Data {
				l.Data = nil
			}
			out = append(out, l)
		}
	}
	return out, nil
}

func (m *memory) Ask(_ context.Context, r driver.Ref, first, last waltz.ID, _ string) (n int, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, l := range m.letters[r.Partition] {
		if l.ID >= first && l.ID <= last && l.State != LetterHeld {
			m.letters[r.Partition][i].State = LetterRetry
			n++
		}
	}
	m.raiseLocked(r.Partition, n > 0)
	return n, nil
}

func (m *memory) raiseLocked(p waltz.Partition, changed bool) {
	if changed {
		row := m.rows[p]
		row.Epoch++
		m.rows[p] = row
	}
}

func (m *memory) Discard(_ context.Context, r driver.Ref, id waltz.ID, _, _ string) (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	i := m.letterLocked(r.Partition, id)
	if i >= 0 {
		m.letters[r.Partition] = slices.Delete(m.letters[r.Partition], i, i+1)
	}
	m.raiseLocked(r.Partition, i >= 0)
	return i >= 0, nil
}

func (m *memory) Failed(_ context.Context, r driver.Ref, epoch int64, l Letter) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.rows[r.Partition].Epoch != epoch {
		return driver.ErrLost
	}
	if i := m.letterLocked(r.Partition, l.ID); i >= 0 {
		m.letters[r.Partition][i].State = LetterDead
	}
	return nil
}

func (m *memory) Fault(err error) (Fault, bool) {
	return Fault{Class: ClassData, Code: "memory"}, errors.Is(err, errMemory)
}

func (m *memory) ReadView(ctx context.Context, _ driver.Identity, known []driver.Row) (rows []driver.Row, _ error) {
	for _, k := range known {
		row, _ := m.Read(ctx, k.Ref)
		rows = append(rows, row)
	}
	return rows, nil
}

func (m *memory) Aside(context.Context, bool, func(context.Context, *memoryTx) error) error {
	return errors.ErrUnsupported
}

func (m *memory) Pool() (db *sql.DB, d sqldialect.Dialect)                     { return nil, d }
func (m *memory) Discards(context.Context, string) ([]Letter, error)           { return nil, nil }
func (m *memory) LoadingDump(context.Context) (bool, error)                    { return false, nil }
func (m *memory) LogHas(context.Context, driver.Row) (bool, error)             { return false, nil }
func (m *memory) Invalidate(context.Context, driver.Ref, string, bool) error   { return nil }
func (m *memory) ReadState(context.Context, func(viewstate.Store) error) error { return nil }
func (m *memory) EditState(context.Context, func(viewstate.Store) error) error { return nil }
func (m *memory) SkipStatement(viewstate.View, viewstate.KindFacts) string     { return "" }
func (m *memory) StartHeartbeat(heartbeat.Options) func(error)                 { return func(error) {} }
func (m *memory) Close() error                                                 { return nil }
