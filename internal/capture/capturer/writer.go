package capturer

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/waltz"
)

const (
	partBytesMax    = 256 << 10
	commitHeadBytes = 64      // more than a commit has before its tail
	waitingBytesMax = 1 << 20 // above it, the session looks at the catalog at once
)

// writer turns changes into records. Changes gather in the open commit, whose surplus is appended as parts.
// A commit that has ended waits until the session releases it.
type writer struct {
	chain                                    *chain
	partHeader, commitHeader, manifestHeader waltz.Header
	partBytes                                int

	open      []byte // the changes of the open commit that are in no part
	firstPart *link  // of the open commit, or nil

	waiting []waitingCommit
	tails   []byte // of those
	record  []byte // scratch

	position   capture.LSN     // of the last commit that was released
	witness    capture.Witness // at that position
	committed  time.Time       // when that was
	manifestID waltz.ID
	uncovered  time.Time // when the first commit after that manifest was released, or zero
	debt       int       // the bytes of that manifest, less those of the rows that were copied since
}

type waitingCommit struct {
	capture.Commit
	firstPart *link
	tailBytes int
}

func newWriter(c *chain, name capture.Name, from capture.Position) *writer {
	return &writer{
		chain: c, position: from.LSN, witness: from.Witness, committed: time.Now(),
		partHeader: name.Header(capture.KindPart), commitHeader: name.Header(capture.KindCommit), manifestHeader: name.Header(capture.KindManifest),
		partBytes: int(max(min(partBytesMax, c.log.Limits().DataBytesMax-commitHeadBytes), 1)),
	}
}

// add adds a change to the open commit.
func (w *writer) add(c *capture.Change) { w.open = c.Append(w.open) }

// write adds encoded changes to the open commit, and spills it. No commit may be waiting.
func (w *writer) write(ctx context.Context, changes []byte) error {
	w.debt -= len(changes)
	for piece := range slices.Chunk(changes, w.partBytes) {
		w.open = append(w.open, piece...)
		if err := w.spill(ctx); err != nil {
			return err
		}
	}
	return nil
}

// hasOpen reports whether the open commit has changes.
func (w *writer) hasOpen() bool { return len(w.open) > 0 || w.firstPart != nil }

// pendingPart returns the first part whose commit is still to come, or nil.
func (w *writer) pendingPart() *link {
	if len(w.waiting) > 0 {
		return w.waiting[0].firstPart // nothing is spilled while a commit waits
	}
	return w.firstPart
}

// settled returns the ID above which the log will have all records of the commits that are still to come.
func (w *writer) settled(ctx context.Context) (waltz.ID, error) {
	part := w.pendingPart()
	if part == nil {
		return w.chain.end(ctx)
	}
	id, err := part.wait(ctx)
	return id - 1, err
}

// busy reports whether there are changes whose commit is still to come.
func (w *writer) busy() bool { return len(w.open) > 0 || len(w.tails) > 0 || w.pendingPart() != nil }

// overflows reports whether the open commit must be spilled.
func (w *writer) overflows() bool { return len(w.open) > w.partBytes }

// full reports whether the commits that wait must be released.
func (w *writer) full() bool { return len(w.tails)+commitHeadBytes*len(w.waiting) > waitingBytesMax }

// spill appends parts. No commit may be waiting, because it would take them for its own.
func (w *writer) spill(ctx context.Context) error {
	rest := w.open
	for ; len(rest) > w.partBytes; rest = rest[w.partBytes:] {
		part, err := w.chain.append(ctx, w.partHeader, rest[:w.partBytes], w.position)
		if err != nil {
			return err
		}
		if w.firstPart == nil {
			w.firstPart = part
		}
	}
	if cap(w.open) > 4*partBytesMax {
		w.open = nil // a large row has made it grow
	}
	w.open = append(w.open[:0], rest...)
	return nil
}

// end ends the open commit, which must not overflow.
func (w *writer) end(c capture.Commit) {
	w.waiting = append(w.waiting, waitingCommit{Commit: c, firstPart: w.firstPart, tailBytes: len(w.open)})
	w.tails = append(w.tails, w.open...)
	w.open = w.open[:0]
	w.firstPart = nil
}

// reopen makes the commits that wait the beginning of the open commit.
func (w *writer) reopen(ctx context.Context) error {
	w.firstPart = w.pendingPart()
	w.open = slices.Concat(w.tails, w.open)
	w.tails = nil
	w.waiting = nil
	return w.spill(ctx)
}

// release appends the commits that wait.
func (w *writer) release(ctx context.Context) (err error) {
	if len(w.waiting) == 0 {
		return nil
	}
	tails := w.tails
	for i := range w.waiting {
		c := &w.waiting[i]
		c.Manifest = w.manifestID
		c.FirstPart = waltz.None
		c.Tail = tails[:c.tailBytes]
		tails = tails[c.tailBytes:]
		if c.firstPart != nil {
			if c.FirstPart, err = c.firstPart.wait(ctx); err != nil {
				return err
			}
		}
		w.record = c.Append(w.record[:0])
		if _, err := w.chain.append(ctx, w.commitHeader, w.record, c.LSN); err != nil {
			return err
		}
		w.position = c.LSN
		w.witness = c.Witness
	}
	clear(w.waiting)
	w.waiting = w.waiting[:0]
	w.tails = w.tails[:0]
	w.committed = time.Now()
	if w.uncovered.IsZero() {
		w.uncovered = w.committed
	}
	return nil
}

// manifest sets a manifest's position and ID, and returns when the log has it.
func (w *writer) manifest(ctx context.Context, m *capture.Manifest) (err error) {
	m.Position.LSN = w.position
	m.Position.Witness = w.witness
	m.FirstPart = 0
	if part := w.pendingPart(); part != nil {
		if m.FirstPart, err = part.wait(ctx); err != nil {
			return err
		}
	}
	data, err := json.Marshal(invertKeys(*m))
	if err != nil {
		return err
	}
	if limit := w.chain.log.Limits().DataBytesMax; int64(len(data)) > limit {
		return fmt.Errorf("the description of the tables has %d bytes, and the log takes at most %d: divide the views among several captures", len(data), limit)
	}
	l, err := w.chain.append(ctx, w.manifestHeader, data, w.position)
	if err != nil {
		return err
	}
	if m.ID, err = l.wait(ctx); err != nil {
		return err
	}
	w.manifestID = m.ID
	w.debt = len(data)
	w.uncovered = time.Time{}
	return nil
}
