package viewread

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/ops/viewread/readtx"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// head is all that a snapshot has of the active version, except for the rows. Nobody changes it once it is shared.
type head struct {
	*catalog
	source   Source
	marks    []*viewstate.StampedMark // by partition; nil outside of its set
	broken   upkeep.Broken
	lacking  []string  // the views that read a value which the database can't store
	clock    time.Time // of the materialized views
	outdated bool      // the tables have changes that the materialized views lack
	halted   string    // why nobody applies the version, if its marks don't say
	stuck    bool      // a problem has stopped a captured sink

	whole   Status            // without what its marks don't say
	written [sha256.Size]byte // changes whenever the tables may have been written
}

// readHead adds the state of the materialized views to the marks of a version.
func readHead(ctx context.Context, s snapshot, source Source, c *catalog, marks []*viewstate.StampedMark) (_ *head, err error) {
	h := &head{catalog: c, source: source, marks: marks, whole: Status{Version: c.version, State: Complete}}
	written := []byte(c.identity)
	h.whole.Marks = make([]*txn.ID, len(h.marks))
	h.whole.Stamps = slices.Repeat([]string{"0"}, len(h.marks))
	for p, m := range h.marks {
		if m == nil {
			continue
		}
		h.whole.Marks[p] = &m.HighWaterMark
		if m.HighWaterMark != txn.None && m.Stamp > 0 {
			h.whole.Stamps[p] = strconv.FormatInt(m.Stamp, 10)
		}
		h.whole.LogID = m.LogID
		h.whole.DeadLetters += m.Open
		// Transactions without a handler move the mark, and nothing else. After a failover, another
		// history can reach the same counts, but not with the same stamp.
		stamp := m.Stamp
		if m.Applied == 0 {
			stamp = 0
		}
		written = fmt.Appendln(written, m.LogID, stamp, m.Applied, m.Epoch, m.Open, m.Skipped)
	}
	if h.whole.LogID == "" {
		return nil, source.noVersion()
	}
	h.written = sha256.Sum256(written)
	h.whole.State, h.whole.Reason = h.judge()
	conn := readtx.Quick(s.tx)
	if h.broken, err = c.store.BrokenIn(ctx, conn, c.plan); err != nil {
		return nil, err
	}
	for view, check := range c.checks {
		if e, err := check.First(ctx, conn); err != nil {
			return nil, err
		} else if e.Reason != "" {
			h.lacking = append(h.lacking, view)
		}
	}
	if table := c.plan.Clock(); table != "" {
		h.clock, err = c.store.Clock(ctx, conn, table)
	}
	return h, err
}

// judge returns the worst that the marks say.
func (h *head) judge() (State, string) {
	var stopped, dead, skipped, late string
	for p := len(h.marks) - 1; p >= 0; p-- {
		m := h.marks[p]
		if m == nil {
			continue
		}
		if m.Stamp < 0 {
			return Broken, "its tables are damaged, or are being dropped: build a new version"
		}
		if m.Stopped {
			stopped = h.stopped(m)
		}
		if m.Open > 0 {
			dead = fmt.Sprintf("it lacks transactions that are dead letters or wait behind one (%d): waltz dead list shows them", h.whole.DeadLetters)
		}
		if m.Skipped > 0 {
			skipped = fmt.Sprintf("it has skipped transactions that it could not apply (%d in partition %d): only a new version can have them", m.Skipped, p)
		}
		if p < len(h.start) && h.start[p] >= 0 {
			late = fmt.Sprintf("it lacks the transactions before %d:%d, where source.start let it begin", p, h.start[p]+1)
		}
	}
	for _, reason := range []string{stopped, dead, skipped, late} {
		if reason != "" {
			return Incomplete, reason
		}
	}
	return Complete, ""
}

// stopped says why a partition has stopped.
func (h *head) stopped(m *viewstate.StampedMark) string {
	code := ""
	if m.Code != "" {
		code = " (" + m.Code + ")"
	}
	return fmt.Sprintf("an error has stopped %s before transaction %d:%d%s: its log output says more", h.source.title(), m.Partition, m.HighWaterMark+1, code)
}

// status returns the status of a view, or for nil that of the version.
func (h *head) status(e *entry) Status {
	s := h.whole
	if s.State == Complete && h.halted != "" {
		s.State, s.Reason = Incomplete, h.halted
	}
	if e == nil || s.State == Broken {
		return s
	}
	if e.missing != "" {
		s.State, s.Reason = Broken, e.missing
		return s
	}
	if slices.Contains(h.lacking, e.name) {
		s.State, s.Reason = Broken, "it reads a value that its database can't store: waltz sink status names the row"
	}
	for _, step := range e.steps {
		if failure, is := h.broken[step]; is {
			s.State, s.Reason = Broken, "its SELECT fails: "+failure.Reason
		} else if h.outdated {
			s.State, s.Reason = Broken, "its tables were written without it, as by an instance that has no reports"
		}
	}
	return s
}

// revision is the same for two heads only if the rows and the state of a view are. That does not hold for
// a view that depends on something outside.
type revision struct {
	written [sha256.Size]byte
	clock   int64
	broken  int
	state   State
	reason  string
	stale   string
}

func (h *head) revision(e *entry) revision {
	s := h.status(e)
	r := revision{written: h.written, state: s.State, reason: s.Reason, stale: s.Stale}
	if e.clock || e.outside != "" {
		r.clock = h.clock.UnixMilli()
	}
	if e.outside != "" {
		r.broken = len(h.broken)
	}
	return r
}

// behind returns the first position that the marks have not reached, or nil. The error says that they won't.
func (h *head) behind(after []Position) (*Position, error) {
	var first *Position
	for i, at := range after {
		switch {
		case at.Partition < 0 || int(at.Partition) >= len(h.marks):
			return nil, refuse(ErrQuery, "there is no partition %d: the log of %s has those from 0 to %d", at.Partition, h.source.title(), len(h.marks)-1)
		case h.marks[at.Partition] == nil:
			return nil, refuse(ErrQuery, "%s does not apply partition %d in this database", h.source.title(), at.Partition)
		case h.marks[at.Partition].HighWaterMark >= at.ID:
		case first == nil:
			first = &after[i]
		}
	}
	for _, m := range h.marks { // if one partition stops, all do
		if first != nil && m != nil && m.Stopped {
			return nil, refuse(ErrStopped, "%s", h.stopped(m))
		}
	}
	if first != nil && h.stuck {
		return nil, refuse(ErrStopped, "%s", h.halted)
	}
	return first, nil
}
