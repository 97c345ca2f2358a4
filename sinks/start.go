package sinks

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/sinks/internal/share"
	"github.com/waltz-log/waltz/waltz"
)

// startPosition says where in the log a new version begins.
type startPosition struct {
	sink        string
	id          waltz.ID  // the first transaction, or [latest]
	at          time.Time // applies instead of id, unless it is zero
	latestMarks []int64   // what "latest" has meant for the tables that are built again; nil: the end of the log
}

// marks returns the high-water marks from which a new version begins, as the file says. Those of
// partitions outside of the set are None.
func (s *startPosition) marks(ctx context.Context, log applier.Log, set partset.Set) ([]int64, error) {
	marks := slices.Repeat([]int64{int64(waltz.None)}, log.Partitions())
	for _, p := range set.In(log.Partitions()) {
		end, err := log.HighWaterMark(ctx, p)
		if err != nil {
			return nil, err
		}
		first, err := s.first(ctx, log, p, end)
		if err == nil {
			err = s.checkReadable(ctx, log, p, first)
		}
		if err != nil {
			return nil, err
		}
		marks[p] = int64(min(first-1, end))
	}
	return marks, nil
}

// latest is the ID that stands for the end of the log.
const latest = waltz.ID(math.MaxInt64)

// parse reads where a sink begins: at a transaction, or at a time.
func (s *startPosition) parse(text string) error {
	switch n, err := strconv.ParseInt(text, 10, 64); {
	case text == "", text == "earliest":
	case text == "latest":
		s.id = latest
	case err == nil && n >= 0:
		s.id = waltz.ID(n)
	default:
		if s.at, err = time.Parse(time.RFC3339Nano, text); err != nil {
			return fmt.Errorf("start can't be %q: want earliest, latest, a transaction ID, or a time such as 2026-03-01T10:00:00Z", text)
		}
	}
	return nil
}

// first returns the first transaction of a partition that a new version applies.
func (s *startPosition) first(ctx context.Context, log applier.Log, p waltz.Partition, end waltz.ID) (waltz.ID, error) {
	switch {
	case s.id == latest && int(p) < len(s.latestMarks):
		return waltz.ID(s.latestMarks[p]) + 1, nil
	case s.id == latest:
		return end + 1, nil
	case s.at.IsZero():
		return s.id, nil
	}
	l, can := unshared(log).(interface {
		At(context.Context, waltz.Partition, time.Time) (waltz.ID, error)
	})
	if !can {
		return 0, errors.New("this log can't tell which transactions came after a time")
	}
	return l.At(ctx, p, s.at)
}

// checkReadable refuses a new version whose first transaction the log has discarded.
func (s *startPosition) checkReadable(ctx context.Context, log applier.Log, p waltz.Partition, first waltz.ID) error {
	l, can := unshared(log).(interface {
		Bounds(context.Context, waltz.Partition) (waltz.Bounds, error)
		Retention(context.Context) (waltz.Retention, error)
	})
	if !can {
		return nil
	}
	b, err := l.Bounds(ctx, p)
	if err != nil || first >= b.First {
		return err
	}
	if r, err := l.Retention(ctx); err != nil || r.Holes.Next(p, first) > first {
		return err // the version must exist before an operator can let it cross the hole
	}
	return fmt.Errorf("sink %s would begin at transaction %d of partition %d: %w, and begins at %d; nothing was created: "+
		"write start: latest or a later time in the file's source, if the tables may lack what came before", s.sink, first, p, waltz.ErrTrimmed, b.First)
}

// unshared returns the log behind that of [Share], which has more methods.
func unshared(log applier.Log) applier.Log {
	if shared, is := log.(*share.Log); is {
		return shared.Log
	}
	return log
}
