package retention

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/server/internal/replication"
)

const (
	// readBackMax is how long a step begins to fetch more packs. So the first one was seen shortly
	// before it is trimmed, and other partitions get their turn.
	readBackMax = 2 * time.Second
	// archiveMax limits all that a step asks of the archive, together with the comparisons.
	archiveMax = 3 * time.Minute
)

// listed is the part of a pack that the storage nodes have, and that is of this log.
type listed struct {
	archive     *archive.Archive
	pack        archive.Pack
	first, last txn.ID
}

// archived returns the highest start up to wanted below which the archive is proven to have the
// log. The error says what has kept it from getting further.
func (s *step) archived(ctx context.Context, start, wanted txn.ID) (txn.ID, error) {
	if s.nextPack.id > start && min(s.nextPack.id, s.Committed) > wanted {
		return start, nil
	}
	s.nextPack = moment{}
	ctx, cancel := context.WithTimeout(ctx, archiveMax)
	defer cancel()
	if err := s.o.Watcher.pause(ctx, s.set); err != nil {
		return start, err
	}
	began := time.Now()
	for l, err := range s.packs(ctx, start) {
		if err != nil {
			return start, err
		}
		end := min(l.last+1, s.Committed)
		if end > wanted {
			s.nextPack = moment{l.last + 1, l.pack.LastTime.Time()}
			if s.set.Age > 0 {
				s.ExcessAge = 0
				s.dueBy(s.nextPack.time.Add(s.set.Age))
			}
			break
		}
		if err := s.readBack(ctx, l); err != nil {
			return start, err
		}
		start = end
		if start == wanted {
			break
		}
		if time.Since(began) > readBackMax {
			s.more = true
			s.dueBy(s.now)
			break
		}
	}
	return start, nil
}

// packs returns the listed packs from an ID on, without a gap. It ends with an error.
func (s *step) packs(ctx context.Context, next txn.ID) iter.Seq2[listed, error] {
	return func(yield func(listed, error) bool) {
		var failure error
		// After an archive has given some packs, all are asked again.
		for i := 0; i < len(s.set.sources) && s.set.store != nil; i++ {
			source := s.set.sources[i]
			cut := source.Cut(s.Partition)
			if next > cut {
				continue
			}
			for k, err := range source.Packs(ctx, s.Partition, next) {
				if d, damaged := errors.AsType[*archive.DamageError](err); err != nil && (!damaged || !d.Unlisted) {
					failure = archiveError(err)
					s.o.Watcher.suspect(s.Partition, next)
				}
				if err != nil || k.First > next || next > cut {
					break
				}
				l := listed{source.Archive, k, next, min(k.Last, cut)}
				if !yield(l, nil) {
					return
				}
				next = l.last + 1
				failure = nil
				if source.Cuts != nil {
					i = -1
				}
			}
		}
		if failure == nil {
			failure = s.behind(ctx, next)
		}
		yield(listed{}, failure)
	}
}

// behind returns the error for a transaction that no pack has.
func (s *step) behind(ctx context.Context, id txn.ID) error {
	if s.set.store == nil {
		return &waitError{ArchiveBehind, errors.New("the log has a limit, but no archive")}
	}
	names, err := s.set.store.List(ctx, "", "", 1)
	if err == nil && len(names) == 0 && id > 0 {
		err = errors.New("there is nothing at all: check that a folder is mounted, and that the backup runs")
	}
	if err != nil {
		return archiveError(fmt.Errorf("list the archive in %s: %w", s.set.store, err))
	}
	return &waitError{ArchiveBehind, fmt.Errorf("the backup has not yet written a pack with transaction %d to %s", id, s.set.store)}
}

// readBack fetches a pack, and compares it with a majority of the replicas.
func (s *step) readBack(ctx context.Context, l listed) error {
	if err := s.o.Watcher.checkAccess(s.set); err != nil {
		return err
	}
	if own := s.Session.StampAt(l.last); l.last == l.pack.Last && own != l.pack.LastStamp {
		return otherHistory(l.last, l.pack.LastStamp, own)
	}
	select {
	case s.fetches <- struct{}{}:
		defer func() { <-s.fetches }()
	case <-ctx.Done():
		return archiveError(fmt.Errorf("wait for other packs of %s: %w", l.archive, ctx.Err()))
	}
	sum, err := l.fetch(ctx)
	if err != nil {
		s.o.Watcher.suspect(s.Partition, l.first)
		return archiveError(err)
	}
	err = s.Session.Checksums(ctx, l.first, l.last, sum)
	if errors.Is(err, replication.ErrOtherSum) {
		return &waitError{ArchiveDiffers, fmt.Errorf("the archive in %s has another history: %w", l.archive, err)}
	}
	if errors.Is(err, replication.ErrSumDamaged) && l.last == l.pack.Last {
		return nil // the pack is the only sound copy, and its last stamp shows that it is of this log
	}
	return err
}

// fetch verifies the whole pack, and returns the checksum of the part.
func (l listed) fetch(ctx context.Context) ([16]byte, error) {
	if l.first == l.pack.First && l.last == l.pack.Last {
		return l.pack.Sum, l.archive.Verify(ctx, l.pack)
	}
	return l.archive.Sum(ctx, l.pack, l.first, l.last)
}
