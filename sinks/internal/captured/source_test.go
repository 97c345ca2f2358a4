package captured

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/memlog"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/waltz"
)

const name capture.Name = "shop"

// testLog is a log in memory that can be trimmed.
type testLog struct {
	*memlog.Log
	first atomic.Int64
}

func newLog(id string) *testLog { return &testLog{Log: memlog.New(id, 2)} }

func (l *testLog) Append(_ context.Context, p waltz.Partition, tx waltz.Transaction) (waltz.ID, error) {
	return l.Log.Append(p, tx), nil
}

func (l *testLog) Bounds(ctx context.Context, p waltz.Partition) (waltz.Bounds, error) {
	end, err := l.HighWaterMark(ctx, p)
	return waltz.Bounds{First: waltz.ID(l.first.Load()), HighWaterMark: end}, err
}

func (l *testLog) Retention(context.Context) (waltz.Retention, error) {
	return waltz.Retention{Discard: true}, nil
}

func (l *testLog) Read(_ context.Context, p waltz.Partition, first, last waltz.ID) iter.Seq2[waltz.Committed, error] {
	return func(yield func(waltz.Committed, error) bool) {
		if int64(first) < l.first.Load() {
			yield(waltz.Committed{}, waltz.ErrTrimmed)
			return
		}
		for _, c := range l.All(p)[first : last+1] {
			if !yield(c, nil) {
				return
			}
		}
	}
}

func (l *testLog) Subscribe(ctx context.Context, o waltz.SubscribeOptions) (driver.Feed, error) {
	if int64(o.From) < l.first.Load() {
		return nil, waltz.ErrTrimmed
	}
	return l.Log.Subscribe(ctx, o)
}

// The tables of the source. Both have the columns id, amount and note.
const (
	credits = iota
	debits
)

// source is a database with its capturer. Each amount in credits has its opposite in debits.
type source struct {
	mu       sync.Mutex
	log      *testLog
	manifest capture.Manifest
	rows     [2]map[int]int // amounts by ID
	cursor   [2]int         // the next ID of a copy
	lsn      capture.LSN
	partSize int
}

func newSource(log *testLog, rows int) *source {
	s := &source{log: log, lsn: 1000, partSize: 40, rows: [2]map[int]int{{}, {}}}
	s.manifest = capture.Manifest{Format: capture.Format, Answered: waltz.None, Position: capture.Position{System: "1"}}
	s.manifest.Database.SearchPath = []string{"public"}
	for _, table := range []string{"credits", "debits"} {
		t := capture.Table{TableName: capture.TableName{Schema: "public", Name: table}, Key: []int{1}}
		for i, c := range []string{"id", "amount", "note"} {
			t.Columns = append(t.Columns, capture.Column{Number: i + 1, Name: c, Type: capture.Type{Schema: "pg_catalog", Name: "int4", SQL: "integer", Modifier: -1}})
		}
		s.manifest.Tables = append(s.manifest.Tables, t)
	}
	for id := range rows {
		s.rows[credits][id] = id + 1
		s.rows[debits][id] = -id - 1
	}
	s.beginCopy(credits, true)
	s.beginCopy(debits, true)
	s.writeManifest()
	return s
}

// do calls a function while no other one changes the source.
func (s *source) do(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

func (s *source) append(kind capture.Kind, data []byte) waltz.ID {
	s.log.Log.Append(0, waltz.Transaction{Header: 7, Data: []byte("other traffic")})
	return s.log.Log.Append(0, waltz.Transaction{Header: name.Header(kind), Data: data})
}

func (s *source) writeManifest() {
	s.manifest.Position.LSN = s.lsn
	s.manifest.ID = s.append(capture.KindManifest, []byte(encode(&s.manifest)))
}

// beginCopy begins a copy. With fresh, the table gets a new ID. The caller writes the manifest.
func (s *source) beginCopy(table int, fresh bool) {
	m, t := &s.manifest, &s.manifest.Tables[table]
	m.Counter++
	t.Copy = capture.Copy{Number: m.Counter, Reason: "test", After: waltz.ID(len(s.log.All(0)) - 1), Estimate: int64(len(s.rows[table]))}
	s.cursor[table] = 0
	for i := range t.Columns {
		if fresh {
			t.ID = m.Counter
			t.Columns[i].Since = m.Counter
		}
	}
}

func (s *source) change(op capture.Op, table, id int) capture.Change {
	t := &s.manifest.Tables[table]
	c := capture.Change{Op: op, Table: t.ID, Cells: []capture.Cell{{Column: 1, Value: fmt.Append(nil, id)}}}
	if op != capture.Delete {
		c.Cells = append(c.Cells, capture.Cell{Column: 2, Value: fmt.Append(nil, s.rows[table][id])})
	}
	if op == capture.Put || op == capture.Copied {
		c.Cells = append(c.Cells, capture.Cell{Column: 3, Value: []byte("1")})
	}
	if op == capture.Copied {
		c.Copy = t.Copy.Number
	}
	return c
}

func (s *source) commit(changes ...capture.Change) {
	c := capture.Commit{LSN: s.lsn, Time: time.UnixMicro(int64(s.lsn) * 1e6), Manifest: s.manifest.ID, FirstPart: waltz.None}
	for i := range changes {
		c.Tail = changes[i].Append(c.Tail)
	}
	for ; len(c.Tail) > s.partSize; c.Tail = c.Tail[s.partSize:] {
		if id := s.append(capture.KindPart, c.Tail[:s.partSize]); c.FirstPart == waltz.None {
			c.FirstPart = id
		}
	}
	s.append(capture.KindCommit, c.Append(nil))
}

// book commits a source transaction that gives some IDs an amount. 0 deletes them.
func (s *source) book(amount int, ids ...int) {
	var changes []capture.Change
	for table, sign := range []int{credits: 1, debits: -1} {
		for _, id := range ids {
			op := capture.Put
			if _, exists := s.rows[table][id]; exists && id%2 == 0 {
				op = capture.Patch
			}
			s.rows[table][id] = sign * amount
			if amount == 0 {
				op = capture.Delete
				delete(s.rows[table], id)
			}
			changes = append(changes, s.change(op, table, id))
		}
	}
	s.lsn += 10
	s.commit(changes...)
}

// copyChunk copies some rows of an unfinished copy, and reports whether there was one.
func (s *source) copyChunk(most int) bool {
	table := slices.IndexFunc(s.manifest.Tables, func(t capture.Table) bool { return !t.Copy.Ready })
	if table < 0 {
		return false
	}
	var changes []capture.Change
	for _, id := range slices.Sorted(maps.Keys(s.rows[table])) {
		if id >= s.cursor[table] && len(changes) < most {
			changes = append(changes, s.change(capture.Copied, table, id))
			s.cursor[table] = id + 1
		}
	}
	s.commit(changes...)
	s.manifest.Tables[table].Copy.Rows += int64(len(changes))
	s.manifest.Tables[table].Copy.Ready = len(changes) < most
	s.writeManifest()
	return true
}

func (s *source) finishCopies() {
	for s.copyChunk(5000) {
	}
}

// answer answers the requests in the log.
func (s *source) answer() {
	for _, c := range s.log.All(0) {
		var r capture.Request
		if c.ID <= s.manifest.Answered || c.Header != name.Header(capture.KindRequest) || json.Unmarshal(c.Data, &r) != nil {
			continue
		}
		for i := range s.manifest.Tables {
			if slices.Contains(r.Tables, s.manifest.Tables[i].TableName) {
				s.beginCopy(i, false)
			}
		}
		s.lsn = max(s.lsn, r.Position)
		s.manifest.Answered = c.ID
		s.writeManifest()
	}
}

// total returns the sum of the credits.
func (s *source) total() (sum int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, amount := range s.rows[credits] {
		sum += amount
	}
	return sum
}
