package capturer

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgstream"
	"github.com/waltz-log/waltz/waltz"
)

const (
	// lookPause is the shortest time between two looks for the sake of commits. It trades latency for the source's CPU.
	lookPause = 15 * time.Millisecond
	// manifestPeriod is how long a commit waits for a later manifest, with which the log can discard it.
	manifestPeriod = 4 * time.Minute
	// echoBytesMax is the WAL that causes no heartbeat if the source holds a log. Otherwise the WAL of each
	// heartbeat would cause the next one. It is no more than a WAL segment, which the source keeps anyway.
	echoBytesMax = 1 << 20
)

var errSlotMoved = errors.New("somebody else has moved the replication slot")

// session captures from one position on, until something fails. One goroutine makes all its decisions. The
// others receive from the source, take the log's answers, and read requests.
type session struct {
	*recorder
	options  *Options
	decoder  *decoder
	copier   *copier
	repairer *repairer
	inbox    *inbox
	stream   *pgstream.Stream
	observer *observer

	why       causes        // for the first manifest
	positions []capture.LSN // at which sinks want commits
	polled    time.Time
	large     *link       // the first part of the commit that was open at the last poll
	confirmed capture.LSN // by the slot, before the session
	stuck     bool        // the slot can't be read
}

// newSession returns a session that continues a manifest, unless another capturer has appended above end.
func newSession(o *opener, c *catalog, m *capture.Manifest, end waltz.Bounds, confirmed capture.LSN, why causes) *session {
	r := &recorder{
		catalog: c, routes: newRoutes(), board: o.board, manifest: invertKeys(*m),
		passed: m.Position.LSN, passedTime: c.last.Time, witness: m.Position.Witness,
	}
	s := &session{
		recorder: r, options: o.Options, why: why, confirmed: confirmed, observer: o.observer,
		inbox: newInbox(m.Answered), decoder: &decoder{recorder: r},
		copier: &copier{recorder: r, options: o.Options, source: o.source, jobs: map[int64]*job{}, reported: time.Now()},
	}
	s.repairer = &repairer{copier: s.copier, progress: map[int64]repairProgress{}}
	r.out = newWriter(newChain(o.Log, o.Name, end, s.stored), o.Name, m.Position)
	return s
}

// stored lets the source forget what the log has.
func (s *session) stored(position capture.LSN, bytes int) {
	s.stream.Confirm(position)
	s.board.position.Store(uint64(position))
	s.board.bytes.Add(int64(bytes))
}

// run returns why the session has ended.
func (s *session) run(ctx context.Context, replication *pgconn.PgConn) (err error) {
	defer s.copier.hangUp(ctx)
	defer s.board.unchanged.Store(0) // the next primary may have lower positions
	name := s.catalog.publication
	s.stream, err = pgstream.Start(ctx, replication, pgstream.Options{
		Slot: name, Publication: name, After: max(s.confirmed, s.witness.At), SilenceMax: s.options.SilenceMax, Busy: s.observer.decoding,
	})
	if err != nil {
		return err
	}
	unanswered := s.manifest.Answered + 1
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		err := s.stream.Run(ctx)
		s.stuck = pgstream.Stuck(err)
		return err
	})
	group.Go(func() error { return s.out.chain.await(ctx) })
	group.Go(func() error { return s.inbox.run(ctx, s.options, unanswered) })
	group.Go(func() error { return s.follow(ctx) })
	group.Go(func() error {
		s.declare(ctx)
		return nil
	})
	err = group.Wait()
	s.out.chain.abandon(ctx)
	return err
}

// declare lets tools show the names of the capture's kinds. The capture works without them.
func (s *session) declare(ctx context.Context) {
	n := s.options.Name
	err := s.options.Log.DeclareKinds(ctx, n.Kind(capture.KindManifest), n.Kind(capture.KindCommit), n.Kind(capture.KindPart), n.Kind(capture.KindRequest))
	if err != nil && ctx.Err() == nil {
		s.options.Logger.Warn("tools will show the capture's kinds as numbers", "error", err)
	}
}

// begin checks the source's history, and appends the first manifest, which also fences earlier sessions.
func (s *session) begin(ctx context.Context) error {
	var block pgstream.Block
	select {
	case <-ctx.Done():
		return ctx.Err()
	case block = <-s.stream.Blocks():
	}
	// Only now does the session have the slot. If it was moved before, the source would skip changes without a word.
	slot, err := s.catalog.slot(ctx)
	if err != nil {
		return err
	}
	if slot.Confirmed > s.passed {
		return errSlotMoved
	}
	if err := s.replay(ctx, &block, slot.Confirmed); err != nil {
		return err
	}
	if err := s.replan(ctx, s.why, true); err != nil {
		return err
	}
	return s.decoder.decode(ctx, &block)
}

// replay reads the stream up to the log's position, and returns an error unless it is the one that the log has
// got. block has the first messages, and afterwards those that are new.
func (s *session) replay(ctx context.Context, block *pgstream.Block, confirmed capture.LSN) error {
	h := newHistory(s.manifest.Position, confirmed)
	ask := time.NewTicker(s.options.Poll)
	defer ask.Stop()
	for {
		if err := h.read(block, s.routes); err != nil || h.proven {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ask.C:
			s.stream.Ask()
		case next := <-s.stream.Blocks():
			s.stream.Release(*block)
			*block = next
		}
	}
}

func (s *session) follow(ctx context.Context) error {
	if err := s.begin(ctx); err != nil {
		return err
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		next, err := s.work(ctx)
		if err != nil {
			return err
		}
		timer.Reset(time.Until(next))
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-timer.C:
		case <-s.inbox.arrived:
		case block := <-s.stream.Blocks():
			if err := s.decoder.decode(ctx, &block); err != nil {
				return err
			}
			s.stream.Release(block)
		}
	}
}

// work does what is due, and returns when more will be.
func (s *session) work(ctx context.Context) (time.Time, error) {
	if time.Since(s.polled) >= s.options.Poll {
		if err := s.poll(ctx); err != nil {
			return time.Time{}, err
		}
	}
	if s.unsettled() && time.Since(s.catalog.lookedAt) >= lookPause {
		if err := s.settle(ctx); err != nil {
			return time.Time{}, err
		}
	}
	next := s.polled.Add(s.options.Poll)
	if s.decoder.between() {
		if err := s.answer(ctx); err != nil {
			return next, err
		}
		chunk, err := s.copier.step(ctx)
		if err != nil {
			return next, err
		}
		beat, err := s.heartbeat(ctx)
		if err != nil {
			return next, err
		}
		next = earlier(earlier(next, chunk), beat)
	}
	if s.merge.repairing && !s.decoder.inside {
		chunk, err := s.repairer.step(ctx)
		if err != nil {
			return next, err
		}
		next = earlier(next, chunk)
	}
	if s.unsettled() {
		next = earlier(next, s.catalog.lookedAt.Add(lookPause))
	}
	return next, nil
}

// earlier returns the earlier of two times, of which the second may be zero.
func earlier(a, b time.Time) time.Time {
	if !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// poll notices what no message announces.
func (s *session) poll(ctx context.Context) error {
	s.stream.Ask()
	if err := s.settle(ctx); err != nil {
		return err
	}
	slot, err := s.catalog.slot(ctx)
	if err != nil {
		return err
	}
	s.board.holds(slot)
	s.reportLarge()
	s.polled = time.Now()
	if since := s.out.uncovered; !since.IsZero() && time.Since(since) >= manifestPeriod {
		return s.record(ctx)
	}
	return nil
}

// reportLarge logs the progress of a commit that has been open since the last poll.
func (s *session) reportLarge() {
	if s.large != nil && s.large == s.out.firstPart {
		s.board.logger.Info("capturing a large transaction", "bytes", (s.out.chain.lastID.Load()-int64(s.large.id)+1)*int64(s.out.partBytes))
	}
	s.large = nil
	if part := s.out.firstPart; part != nil && part.answered() {
		s.large = part
	}
}

// answer begins the copies for which sinks have asked.
func (s *session) answer(ctx context.Context) error {
	asked := s.inbox.take()
	s.positions = append(s.positions, asked.positions...)
	if len(asked.tables) == 0 {
		s.manifest.Answered = asked.mark
		return nil
	}
	if err := s.settle(ctx); err != nil {
		return err
	}
	s.manifest.Answered = asked.mark
	return s.replan(ctx, causes{asked: asked.tables}, true)
}

// heartbeat appends the stream's position if a sink wants it, or if the slot would otherwise hold WAL. It returns
// when the next one is due, or zero.
func (s *session) heartbeat(ctx context.Context) (time.Time, error) {
	if s.merge.repairing {
		return time.Time{}, nil
	}
	wanted := len(s.positions)
	s.positions = slices.DeleteFunc(s.positions, func(p capture.LSN) bool { return p <= s.passed })
	if len(s.positions) == wanted {
		if s.passed == s.out.position || len(s.out.waiting) > 0 {
			return time.Time{}, nil
		}
		if s.catalog.state.HasLog() && s.passed-s.out.position < echoBytesMax {
			s.board.passes(s.out.position, s.passed)
			return time.Time{}, nil
		}
		if due := s.out.committed.Add(s.options.Heartbeat); time.Now().Before(due) {
			return due, nil
		}
	}
	s.end(false)
	return time.Time{}, s.settle(ctx)
}
