package captured

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/waltz"
)

// record is a commit or a manifest.
type record struct {
	id       waltz.ID
	commit   capture.Commit
	manifest *capture.Manifest // nil for a commit
}

func (r *record) lsn() capture.LSN {
	if r.manifest != nil {
		return r.manifest.Position.LSN
	}
	return r.commit.LSN
}

// parser reads the records of one capture.
type parser struct{ commit, manifest waltz.Header }

func parserOf(name capture.Name) parser {
	return parser{commit: name.Header(capture.KindCommit), manifest: name.Header(capture.KindManifest)}
}

func (p parser) parse(c waltz.Committed) (r record, err error) {
	r.id = c.ID
	if c.Header == p.manifest {
		r.manifest, err = capture.ParseManifest(&c)
	} else {
		r.commit, err = capture.ParseCommit(&c)
	}
	if err != nil {
		return r, dataError{err}
	}
	return r, nil
}

// dataError is an error of a record. Its text has no values of rows.
type dataError struct{ error }

func (e dataError) Unwrap() error { return e.error }

// FaultCode implements applier.Coded.
func (e dataError) FaultCode() (code, text string) { return rules.CodeValue, e.Error() }

// writer applies the records of a capture to the mirrors of a version.
type writer struct {
	store    *Store
	reader   capture.Reader
	version  *version
	mirrors  map[int64]*decoder // by the IDs of their tables
	refused  func()             // ends the applier's run
	progress func(string)       // see [Monitor.showApplying]

	standing bool // see [position.Standing]; it changes only between the applier's runs

	functions map[capture.TableName]string // see [Bound.Functions]
}

// handler returns a writer as the handler of an applier. in gives it the applier's SQL transaction.
func handler[Tx any](w *writer, in func(Tx, int32) tables.Batch) applier.Handler[Tx] {
	p := parserOf(w.reader.Name)
	names := map[waltz.Header]string{p.commit: w.reader.Name.Kind(capture.KindCommit), p.manifest: w.reader.Name.Kind(capture.KindManifest)}
	apply := func(ctx context.Context, tx Tx, records []record) error {
		b := &batch{writer: w, tx: in(tx, int32(capture.Partition))}
		return b.apply(ctx, records)
	}
	return applier.OnHeaders([]waltz.Header{p.commit, p.manifest}, p.parse, apply, nil).NamedBy(names)
}

// A piece is what a batch keeps in memory, and folds together.
const (
	pieceChanges = 10_000
	pieceBytes   = 8 << 20
)

// batch is one SQL transaction.
type batch struct {
	*writer
	tx tables.Batch

	piece  []rules.Change
	copied int // its changes that are rows of a copy
	bytes  int
	cells  cells
	edits  listEdits

	pending     []int64 // see [position.Pending]
	pendingRead bool
	unlimited   bool
	postponed   bool
	pinged      time.Time
}

func (b *batch) apply(ctx context.Context, records []record) error {
	defer b.progress("")
	allowed, err := b.store.advance(ctx, b.tx.Conn(), &b.version.position, b.standing, records)
	if err != nil {
		return err
	}
	if !allowed {
		b.refused()
		return applier.WithClass(applier.ClassRetry, errChanged)
	}
	if reason, err := changedFunction(ctx, b.tx.Conn(), b.functions); reason != "" { // the follower ends the version
		return cmp.Or(err, applier.WithClass(applier.ClassBackOff, errors.New(reason)))
	}
	var manifest *capture.Manifest
	var changes capture.Decoder
	for i := range records {
		r := &records[i]
		if r.manifest == nil {
			err = b.commit(ctx, r, &changes)
		} else {
			manifest = r.manifest
			err = b.endCopies(ctx, manifest)
		}
		if err != nil {
			return err
		}
	}
	if manifest != nil && manifest.ID > b.version.Manifest {
		manifest = b.store.carry(b.version.catalog, manifest)
		if err := b.store.addLabels(ctx, b.version.relabeled(manifest)); err != nil {
			return err
		}
		if err := b.store.setManifest(ctx, b.tx.Conn(), b.version.Version, manifest); err != nil {
			return err
		}
	}
	return b.flush(ctx)
}

func (b *batch) commit(ctx context.Context, r *record, changes *capture.Decoder) error {
	if r.commit.FirstPart != waltz.None {
		if err := b.unlimit(ctx); err != nil {
			return err
		}
	}
	var failed error
	reader := b.reader
	reader.Progress = func(part waltz.ID) error {
		failed = b.working(ctx, fmt.Sprintf("%d%% done", int64(100*(part-r.commit.FirstPart)/(r.id-r.commit.FirstPart))))
		return failed
	}
	err := reader.Changes(ctx, r.id, &r.commit, changes, func(c *capture.Change) error {
		failed = b.add(ctx, r.id, c)
		return failed
	})
	switch {
	case err == nil, failed != nil:
		return err
	case errors.Is(err, capture.ErrFormat), errors.Is(err, waltz.ErrTrimmed), errors.Is(err, waltz.ErrCorrupt):
		return dataError{fmt.Errorf("read the changes of transaction %d: %w", r.id, err)}
	}
	return applier.WithClass(applier.ClassBackOff, err) // the log does not answer
}

// unlimit lifts the time limits, because a source transaction can't be divided.
func (b *batch) unlimit(ctx context.Context) error {
	if b.unlimited {
		return nil
	}
	b.unlimited = true
	return b.tx.Unlimit(ctx)
}

func (b *batch) add(ctx context.Context, id waltz.ID, c *capture.Change) error {
	m := b.mirrors[c.Table]
	if m == nil || id <= m.After {
		return nil
	}
	if b.standing && m.KeptFrom != 0 {
		return b.postpone(ctx, c)
	}
	switch c.Op {
	case capture.Copied:
		// A row of a copy may be newer than its commit. So an exact mirror must not take it.
		if err := b.readPending(ctx); err != nil || c.Copy < m.FilledBy || !slices.Contains(b.pending, c.Table) {
			return err
		}
		b.copied++
	case capture.Clear:
		return b.clear(ctx, m, c)
	case capture.Truncate:
		if err := b.unlimit(ctx); err != nil {
			return err
		}
	}
	change, bytes, err := b.decode(ctx, m, c)
	if err != nil {
		return err
	}
	if change.View != nil {
		b.piece = append(b.piece, change)
	}
	b.bytes += bytes
	if len(b.piece) < pieceChanges && b.bytes < pieceBytes {
		return nil
	}
	return b.flush(ctx)
}

func (b *batch) flush(ctx context.Context) error {
	if err := b.writeList(ctx); err != nil {
		return err
	}
	apply := b.tx.Apply
	if 2*b.copied > len(b.piece) {
		apply = b.tx.Load
	}
	err := apply(ctx, b.piece)
	b.piece = b.piece[:0]
	b.copied = 0
	b.bytes = 0
	return err
}

// readPending reads which copies have not ended. It is not remembered from one batch to the next, because
// other instances and failovers change it.
func (b *batch) readPending(ctx context.Context) (err error) {
	if !b.pendingRead {
		b.pendingRead = true
		b.pending, err = b.store.pending(ctx, b.tx.Conn(), b.version.Version)
	}
	return err
}

// endCopies notes the copies that are ready in a manifest. If the capturer has begun a later copy before the
// first one was ready, the mirror has taken the rows of both.
func (b *batch) endCopies(ctx context.Context, m *capture.Manifest) error {
	if err := b.readPending(ctx); err != nil {
		return err
	}
	before := len(b.pending)
	b.pending = slices.DeleteFunc(b.pending, func(id int64) bool {
		t, mirror := tableOf(m, id), b.mirrors[id]
		return t != nil && m.ID > mirror.After && t.Copy.Number >= mirror.FilledBy && t.Copy.Ready
	})
	if len(b.pending) == before {
		return nil
	}
	return b.store.setPending(ctx, b.tx.Conn(), b.version.Version, b.pending)
}
