package server

import (
	"context"
	"encoding/json"
	"reflect"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/status"
	"github.com/waltz-log/waltz/metadata"
)

const (
	// troublesMax limits the partitions in a bulletin.
	troublesMax = 256
	// archiveReportEvery is the time between two reports on an archive that has begun. Each may be billed.
	archiveReportEvery = 10 * time.Second
)

// postBulletins announces the server's bulletin when it changes. A sound log without an archive needs none.
func (m *member) postBulletins() {
	var posted *status.Bulletin
	var report []byte
	var due time.Time
	for retry.Sleep(m.ctx, refreshEvery) == nil {
		if _, changed := m.roundTrip(); changed {
			m.kick()
		}

		retention := m.s.retainer.settings.Last()
		if _, owns := m.s.Leader(0); !owns || retention.Archive == "" && len(retention.Earlier) == 0 {
			report = nil
		} else if report == nil || time.Now().After(due) {
			r := m.s.retainer.watcher.Report(m.ctx, false)
			report, _ = json.Marshal(r) // it has only plain values
			if r.Head != nil || retention.Archive == "" {
				due = time.Now().Add(archiveReportEvery)
			}
		}

		next := &status.Bulletin{Troubles: m.s.troubles(), Archive: report}
		if !reflect.DeepEqual(next, posted) {
			posted = m.post(next)
		}
	}
}

// post returns nil if it has failed. The member's refresh reports metadata that does not answer.
func (m *member) post(b *status.Bulletin) *status.Bulletin {
	ctx, cancel := context.WithTimeout(m.ctx, refreshMax)
	defer cancel()

	_, version, err := status.LoadBulletin(ctx, m.s.o.Metadata, m.s.o.Name)
	if err == nil && (version != metadata.Absent || len(b.Troubles)+len(b.Archive) > 0) {
		data, _ := json.Marshal(b) // it has only plain values
		_, err = m.s.o.Metadata.Announce(ctx, status.BulletinKey(m.s.o.Name), data, version)
	}
	if err != nil {
		return nil
	}
	return b
}

func (s *Server) troubles() map[txn.Partition]status.Trouble {
	all := map[txn.Partition]status.Trouble{}
	for p := range txn.Partition(s.o.Partitions) {
		l, _ := s.Leader(p)
		t := status.Trouble{Problem: l.Problem, ClockAhead: l.ClockAhead.Truncate(10 * time.Second)}
		if l.TrimWaitsFor != "" {
			t.TrimWaitsFor = l.TrimWaitsFor
			t.TrimTrouble = l.TrimTrouble
		}
		if t != (status.Trouble{}) && len(all) < troublesMax {
			all[p] = t
		}
	}
	return all
}

// archiveReport returns the report as JSON. A read-only server passes on the owner's, if there is one.
func (s *Server) archiveReport(ctx context.Context, brief bool) ([]byte, error) {
	if s.o.Follow != nil {
		a, _, _ := metadata.LoadAssignment(ctx, s.o.Metadata) // the log's status tells of unreachable metadata
		if len(a.Partitions) > 0 {
			if b, _, _ := status.LoadBulletin(ctx, s.o.Metadata, a.Partitions[0].Server); b.Archive != nil {
				return b.Archive, nil
			}
		}
	}
	return json.Marshal(s.retainer.watcher.Report(ctx, brief))
}
