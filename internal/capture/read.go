package capture

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/waltz-log/waltz/waltz"
)

// Log is the part of a *waltz.Client that reading a capture needs.
type Log interface {
	Bounds(ctx context.Context, p waltz.Partition) (waltz.Bounds, error)
	Retention(ctx context.Context) (waltz.Retention, error)
	Read(ctx context.Context, p waltz.Partition, first, last waltz.ID) iter.Seq2[waltz.Committed, error]
}

// Reader reads the records of a capture.
type Reader struct {
	Log  Log
	Name Name
	// Progress is called for each record that [Reader.Changes] reads. It may be nil.
	Progress func(waltz.ID) error
}

// Changes calls each for the changes of the commit with an ID. It reads the parts from the log, one at a time.
func (r Reader) Changes(ctx context.Context, id waltz.ID, c *Commit, d *Decoder, each func(*Change) error) error {
	d.unfinished = nil
	if c.FirstPart != waltz.None {
		part := r.Name.Header(KindPart)
		for record, err := range r.Log.Read(ctx, Partition, c.FirstPart, id-1) {
			if err == nil && r.Progress != nil {
				err = r.Progress(record.ID)
			}
			if err == nil && record.Header == part {
				err = d.Write(record.Data, each)
			}
			if err != nil {
				return err
			}
		}
	}
	if err := d.Write(c.Tail, each); err != nil {
		return err
	}
	return d.End()
}

// Settled returns the ID above which a reader needs the log, if it has applied all up to an ID. That is lower
// only for a manifest between the parts of a commit.
func (r Reader) Settled(ctx context.Context, applied waltz.ID) (waltz.ID, error) {
	if applied == waltz.None {
		return applied, nil
	}
	record, err := r.last(ctx, applied, applied)
	if errors.Is(err, waltz.ErrTrimmed) {
		return applied, nil
	}
	if err != nil || record == nil || record.Header != r.Name.Header(KindManifest) {
		return applied, err
	}
	m, err := ParseManifest(record)
	if err != nil || m.FirstPart == 0 {
		return applied, err
	}
	return m.FirstPart - 1, nil
}

// Head is the end of a capture.
type Head struct {
	Manifest *Manifest // the newest one, or nil if the log has none
	LSN      LSN       // of the newest commit or manifest
	Witness  Witness   // at LSN
	// Bounds.First is above the last hole: a copy of a table is of no use without all changes after it.
	Bounds waltz.Bounds
}

// Sizes of the ranges in which the log is searched from its end, in transactions.
const (
	searchMin = 16
	searchMax = 1 << 16
)

// Head finds the newest manifest and position.
func (r Reader) Head(ctx context.Context) (Head, error) {
	bounds, err := r.Log.Bounds(ctx, Partition)
	if err != nil {
		return Head{}, err
	}
	first := bounds.First
	var retention waltz.Retention
	if first < bounds.LocalStart {
		if retention, err = r.Log.Retention(ctx); err != nil {
			return Head{}, err
		}
	}
	bounds.First = max(first, retention.Holes.End(Partition))
	head := Head{Bounds: bounds}
	newest, err := r.newest(ctx, bounds)
	if err != nil || newest == nil {
		return head, err
	}
	if newest.Header == r.Name.Header(KindCommit) {
		commit, err := ParseCommit(newest)
		_, lost := retention.Holes.At(Partition, commit.Manifest)
		if err != nil || lost || commit.Manifest < first {
			return head, err
		}
		head.LSN = commit.LSN
		head.Witness = commit.Witness
		if newest, err = r.last(ctx, commit.Manifest, commit.Manifest); err != nil {
			return head, err
		}
		if newest == nil {
			return head, fmt.Errorf("transaction %d: %w", commit.Manifest, ErrFormat)
		}
	}
	if head.Manifest, err = ParseManifest(newest); err != nil {
		return head, err
	}
	if p := head.Manifest.Position; p.LSN > head.LSN {
		head.LSN = p.LSN
		head.Witness = p.Witness
	}
	return head, nil
}

// Skips reports whether the capture has passed a position without a commit or a manifest at it. That is false if
// the log no longer reaches back to the position.
func (r Reader) Skips(ctx context.Context, bounds waltz.Bounds, position LSN) (bool, error) {
	for first, last := range backward(bounds) {
		var nearest LSN
		for record, err := range r.Log.Read(ctx, Partition, first, last) {
			if err != nil {
				return false, err
			}
			at, err := r.positionOf(&record)
			if err != nil {
				return false, err
			}
			if at != 0 && at <= position {
				nearest = at
			}
		}
		if nearest != 0 {
			return nearest != position, nil
		}
	}
	return bounds.First == 0, nil
}

// positionOf returns the position of a commit or a manifest, and 0 for other records.
func (r Reader) positionOf(record *waltz.Committed) (LSN, error) {
	switch record.Header {
	case r.Name.Header(KindCommit):
		commit, err := ParseCommit(record)
		return commit.LSN, err
	case r.Name.Header(KindManifest):
		m, err := ParseManifest(record)
		if err != nil {
			return 0, err
		}
		return m.Position.LSN, nil
	}
	return 0, nil
}

// backward yields the first and last IDs of growing ranges, from the end of the log to its beginning.
func backward(bounds waltz.Bounds) iter.Seq2[waltz.ID, waltz.ID] {
	return func(yield func(first, last waltz.ID) bool) {
		size := waltz.ID(searchMin)
		for last := bounds.HighWaterMark; last >= bounds.First; size = min(4*size, searchMax) {
			first := max(last-size+1, bounds.First)
			if !yield(first, last) {
				return
			}
			last = first - 1
		}
	}
}

// newest returns the last commit or manifest of the log, or nil.
func (r Reader) newest(ctx context.Context, bounds waltz.Bounds) (*waltz.Committed, error) {
	for first, last := range backward(bounds) {
		found, err := r.last(ctx, first, last)
		if err != nil || found != nil {
			return found, err
		}
	}
	return nil, nil
}

// last returns the last commit or manifest in a range, or nil.
func (r Reader) last(ctx context.Context, first, last waltz.ID) (*waltz.Committed, error) {
	wanted := []waltz.Header{r.Name.Header(KindCommit), r.Name.Header(KindManifest)}
	var found *waltz.Committed
	for record, err := range r.Log.Read(ctx, Partition, first, last) {
		if err != nil {
			return nil, err
		}
		if slices.Contains(wanted, record.Header) {
			found = &record
		}
	}
	return found, nil
}
