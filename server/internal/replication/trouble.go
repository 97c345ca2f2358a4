package replication

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/retry"
)

// trouble describes a replica that does not take part.
type trouble struct {
	since  time.Time // of the first failure
	said   time.Time // when it was last logged as a warning
	tries  int
	pauses retry.Backoff
	err    error // the last failure; nil if it has answered since
}

// sayEvery is how often the log repeats that a replica is in trouble. While a session
// opens, even the first warning waits that long. Usually the attempt ends sooner. Then
// its error names all replicas in trouble, and the next attempt follows at once.
const sayEvery = time.Minute

// troubleLocked notes that a replica has failed, and warns if that is news. It returns
// how long to wait before the next try. This time doubles with each failure, up to
// Config.BackoffMax.
func (s *Session) troubleLocked(storage, what string, err error) time.Duration {
	t, now := s.mu.troubles[storage], time.Now()
	if t == nil {
		t = &trouble{since: now, pauses: retry.Backoff{Min: s.c.Backoff, Max: s.c.BackoffMax}}
		s.mu.troubles[storage] = t
	}
	level := slog.LevelDebug
	if now.Sub(t.said) >= sayEvery && (s.mu.isOpen || now.Sub(t.since) >= sayEvery) {
		level, t.said = slog.LevelWarn, now
	}
	s.c.Logger.Log(s.ctx, level, what, "storage", storage, "session", int64(s.mu.leader.Session()), "error", err, "since", t.since, "tries", t.tries)
	t.tries++
	return t.pauses.Next()
}

// failureLocked adds the failures of replicas to an error, each with its storage's name.
// Callers treat damage as final. But if any replica failed for a reason that may pass,
// trying again may help. Then damage is added as text only, so that errors.As does not
// find it.
func (s *Session) failureLocked(what error) error {
	var passing, damage []string
	for _, storage := range slices.Sorted(maps.Keys(s.mu.troubles)) {
		switch err := s.mu.troubles[storage].err; {
		case err == nil:
		case record.IsCorrupt(err):
			damage = append(damage, storage)
		default:
			passing = append(passing, storage)
		}
	}
	for i, storage := range slices.Concat(passing, damage) {
		failed := named(storage, s.mu.troubles[storage].err)
		if len(passing) > 0 && i >= len(passing) {
			what = fmt.Errorf("%w; %s", what, failed.Error())
			continue
		}
		what = fmt.Errorf("%w; %w", what, failed)
	}
	return what
}

// named adds the storage's name to an error, if it is not there.
func named(storage string, err error) error {
	if strings.Contains(err.Error(), "storage "+storage+" ") {
		return err
	}
	return fmt.Errorf("storage %s: %w", storage, err)
}

// watchMajorityLocked checks whether a majority of the members answers. If not, the
// session ends after Config.LostMax.
func (s *Session) watchMajorityLocked() {
	switch {
	case s.mu.err != nil:
	case s.mu.leader.Alive():
		s.mu.lostFrom = time.Time{}
	case s.c.LostMax <= 0:
		s.finishLocked(s.failureLocked(ErrNoMajority))
	case s.mu.lostFrom.IsZero():
		from := time.Now()
		s.mu.lostFrom = from
		s.goDo(func() { s.endIfLostSince(from) })
	}
}

func (s *Session) endIfLostSince(from time.Time) {
	if retry.Sleep(s.ctx, s.c.LostMax) != nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.lostFrom.Equal(from) {
		s.finishLocked(s.failureLocked(fmt.Errorf("%w for %v", ErrNoMajority, s.c.LostMax)))
	}
}
