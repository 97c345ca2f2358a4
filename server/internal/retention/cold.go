package retention

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/server/internal/partition"
)

const (
	// coldReadsMax limits the calls that use the archive at a time. Each may fetch 8 MiB.
	coldReadsMax = 16
	// coldReadMax limits the time of one of them.
	coldReadMax = 30 * time.Second
)

// Cold serves reads below the local start. It implements [partition.Cold]. Its methods may be
// called concurrently.
type Cold struct {
	settings *Settings
	watcher  *Watcher
	turns    chan struct{} // has a token for each call that runs
	failures *failures

	reads, bytes atomic.Uint64
}

// NewCold returns a Cold that reads the archives of the settings.
func NewCold(settings *Settings, watcher *Watcher, logger *slog.Logger) *Cold {
	return &Cold{settings: settings, watcher: watcher, turns: make(chan struct{}, coldReadsMax), failures: newFailures(logger, "the archive can't be read")}
}

// ColdStats counts what was read from archives.
type ColdStats struct {
	Reads, Bytes uint64
	Failures     ArchiveFailures
}

// Stats returns a snapshot.
func (c *Cold) Stats() ColdStats {
	return ColdStats{Reads: c.reads.Load(), Bytes: c.bytes.Load(), Failures: c.failures.ofArchive()}
}

// First implements [partition.Cold].
func (c *Cold) First(p txn.Partition, start txn.ID) txn.ID {
	set := c.settings.last()
	if set.Discard {
		return start
	}
	return min(set.Holes.Next(p, set.FirstOf(p)), start)
}

// Holes implements [partition.Cold].
func (c *Cold) Holes() hole.List { return c.settings.last().Holes }

// Read implements [partition.Cold].
func (c *Cold) Read(ctx context.Context, h partition.History, first, last txn.ID, bytesMax int) (frame record.Frame, err error) {
	err = c.use(ctx, h.Partition, func(ctx context.Context, r *archive.Reader) error {
		frame, err = c.read(ctx, r, h, first, last, bytesMax)
		return err
	})
	return frame, err
}

// At implements [partition.Cold].
func (c *Cold) At(ctx context.Context, h partition.History, t txn.Timestamp, last txn.ID) (id txn.ID, err error) {
	err = c.use(ctx, h.Partition, func(ctx context.Context, r *archive.Reader) error {
		if id, err = r.At(ctx, h.Partition, t, last); err != nil {
			if d, damaged := errors.AsType[*archive.DamageError](err); damaged {
				if lost, is := c.Holes().At(h.Partition, d.First); is {
					return partition.HoleError(lost)
				}
				c.watcher.suspect(h.Partition, d.First)
			}
			return archiveError(err)
		}
		// The answer is right only if the archive has this log's history there.
		_, err := c.read(ctx, r, h, min(id, last), min(id, last), 1)
		return err
	})
	return id, err
}

// use calls read when it is its turn, and turns its error into a refusal.
func (c *Cold) use(ctx context.Context, p txn.Partition, read func(context.Context, *archive.Reader) error) error {
	select {
	case c.turns <- struct{}{}:
		defer func() { <-c.turns }()
	case <-ctx.Done():
		return ctx.Err()
	}
	within, cancel := context.WithTimeout(ctx, coldReadMax)
	defer cancel()
	used := c.settings.last()
	err := archiveError(errors.New("the metadata names no archive"))
	if used.reader != nil {
		err = read(within, used.reader)
	}
	switch _, refused := errors.AsType[*wire.Error](err); {
	case err == nil || refused:
		return err
	case ctx.Err() != nil:
		return ctx.Err()
	}
	c.failures.add(err, "partition", p, "remedy", "put it back, or follow "+runbook.ArchiveDamaged.URL())
	if reasonOf(err) == ArchiveUnreachable || c.outdated(within, used) {
		return wire.Refuse(wire.Unavailable, "read partition %d from the archive: %v", p, err)
	}
	return wire.Refuse(wire.Corrupt, "read partition %d: %v", p, err)
}

// outdated reports whether the log has another setting by now. Damage is final for a client, and an
// archive that this server has not heard of yet may have the records.
func (c *Cold) outdated(ctx context.Context, used *setting) bool {
	_, _ = c.settings.Fresh(ctx) // it has an earlier answer, so it does not fail
	return c.settings.last() != used
}

func (c *Cold) read(ctx context.Context, r *archive.Reader, h partition.History, first, last txn.ID, bytesMax int) (record.Frame, error) {
	frame, err := r.Read(ctx, h.Partition, first, last, bytesMax)
	if err != nil {
		if !errors.Is(ctx.Err(), context.Canceled) { // a reader that leaves must not cost a download
			c.watcher.suspect(h.Partition, first)
		}
		return nil, archiveError(err)
	}
	if err := checkStamps(h, frame); err != nil {
		return nil, err
	}
	c.reads.Add(1)
	c.bytes.Add(uint64(len(frame)))
	return frame, nil
}

// checkStamps compares verified records with the session map. Stamps never fall, so it checks only
// both ends of each run with the same stamp. A salvaged log may have lost the stamps, and has 0.
func checkStamps(h partition.History, f record.Frame) error {
	for before := txn.SessionID(-1); len(f) > 0; {
		id := f.TrustedID()
		stamp := f.TrustedStamp()
		f = f[f.TrustedLen():]
		if stamp != before || len(f) == 0 || f.TrustedStamp() != stamp {
			if want := h.StampAt(id); want != stamp && want != 0 {
				return otherHistory(id, stamp, want)
			}
		}
		before = stamp
	}
	return nil
}

func otherHistory(id txn.ID, archived, own txn.SessionID) error {
	return &waitError{ArchiveDiffers, fmt.Errorf(
		"the archive has another history: its transaction %d is of store session %d, and the log's of %d", id, archived, own)}
}
