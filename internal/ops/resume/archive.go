package resume

import (
	"context"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/archive/objectstore/s3"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/backup/writerlock"
)

// addArchive adds a hold unless the log writes its archive, or has none.
func (s *surveyor) addArchive(ctx context.Context) error {
	// An instance that has just started is still watching the archive's last writer.
	var address string
	var report *archive.Report
	err := s.await(ctx, func() (decided bool, _ error) {
		ctx, cancel := s.Limit(ctx)
		defer cancel()
		retention, err := s.log.Retention(ctx)
		if address = retention.Archive; err != nil || address == "" {
			return true, err
		}
		report, err = backup.AskServers(ctx, s.log, true)
		return err != nil || !report.Undecided, err
	})
	if err != nil || address == "" {
		return err
	}
	if !report.Undecided && report.Conflict == "" {
		return nil
	}

	h := Hold{What: heldArchive, Why: "another copy of the log has written it last"}
	switch token := writerlock.TokenIn(report.Conflict); {
	case report.Undecided:
		h.Why = "no running instance has found out whether it may write there"
		h.Remedy = "start an instance that can reach the archive: see waltz status"
		h.blocks = true
	case token == "":
		h.Why = report.Conflict
		h.Remedy = "keep that archive, and give the log a new, empty one: see waltz cluster retention --help"
	case s.promotes: // the instances then take the archive, and an assignment would find them running
		h.Step = stepPromote
	default:
		h.Step = "assign the archive to this log"
		h.end = func(ctx context.Context) error {
			store, err := s3.Open(address)
			if err != nil {
				return err
			}
			return writerlock.Assign(ctx, store, token)
		}
	}
	s.add(h)

	if s.promotes {
		s.formerArchive = s.readable(ctx, address)
	}
	return nil
}

// readable returns nil if this process can't read an archive, which may be a folder on another machine.
func (s *surveyor) readable(ctx context.Context, address string) backup.Store {
	ctx, cancel := s.Limit(ctx)
	defer cancel()
	store, err := s3.Open(address)
	if err != nil {
		return nil
	}
	if _, err := backup.ReadOutline(ctx, store); err != nil {
		return nil
	}
	return store
}
