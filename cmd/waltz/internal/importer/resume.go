package importer

import (
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/importindex"
	"github.com/waltz-log/waltz/waltz"
)

// resume finds out what the log has under an ID. It must have nothing under an ID that was tried before.
func (im *Import) resume(ctx context.Context, id string) error {
	im.o.ID, im.locks = id, locksOf(id)
	return im.eachPartition(ctx, func(ctx context.Context, p *partition) error {
		p.mark = waltz.None
		return p.resume(ctx)
	})
}

// index returns the index of the partition up to its end.
func (p *partition) index(ctx context.Context) (*importindex.Index, waltz.Bounds, error) {
	asking, cancel := p.im.withTimeout(ctx, 1)
	defer cancel()
	bounds, err := p.im.log.Bounds(asking, p.number)
	if err != nil {
		return nil, bounds, err
	}
	x := importindex.Decode(p.exchangeIndex(ctx, nil)) // the server has checked that it fits the log
	from := x.Next
	if p.im.o.SkipArchive || from < bounds.First {
		from = max(from, bounds.LocalStart)
	}
	return x, bounds, p.extend(ctx, x, from, bounds)
}

// resume finds out what the log has of the import. It searches the log only for what the index can't prove.
func (p *partition) resume(ctx context.Context) error {
	x, bounds, err := p.index(ctx)
	if err != nil {
		return err
	}
	key := p.im.locks.member.ID(0).Hash()
	if x.Complete > 0 && !p.im.o.SkipArchive && !p.proves(x, key) {
		x = &importindex.Index{}
		if err := p.extend(ctx, x, 0, bounds); err != nil {
			return err
		}
	}
	known := x.Imports[key]
	whole := x.Whole(key)
	switch {
	case p.proves(x, key) && known.Rows <= p.rows:
		p.mark = x.Next - 1
		p.next = known.Rows
		p.witnessRow = known.Rows - 1
		p.witness = []uint64{known.Last.Chain}
		p.first = []uint64{known.First.Chain}
	case known.Rows > 0 && whole:
		p.mark = known.First.ID - 1
	case whole:
		p.mark = x.Next - 1
	case known.Rows == 0 && p.im.o.SkipArchive:
		p.mark = bounds.LocalStart - 1
	}
	skipped := !whole && p.mark != waltz.None
	err = p.search(ctx)
	if err == nil && skipped && p.next == 0 && len(p.ahead) > 0 {
		return errors.New("the first rows of this import are in the archive: leave out --skip-archive")
	}
	return p.explain(err, p.mark+1 < bounds.LocalStart, known.Rows > 0)
}

// proves reports whether an entry of an index has all rows of the import that are in the log, without a gap.
func (p *partition) proves(x *importindex.Index, key uint64) bool {
	known := x.Imports[key]
	number := func(row int64) uint64 { return p.im.locks.row.Int(row).Hash() }
	var sum uint64
	for row := range min(known.Rows, int64(x.Next)) {
		sum += number(row)
	}
	switch {
	case known.Sum != sum, known.First.Number != number(0), known.Last.Number != number(known.Rows-1), known.Last.ID < x.Complete:
		return false
	case x.Whole(key), known.Rows == p.rows, p.im.o.SkipArchive:
		return true
	}
	// What the index has skipped or evicted may have rows that overtook row 0. They were in one message with it.
	return known.First.ID >= x.Complete && known.Rows >= messageRowsMax
}

// exchangeIndex reads or stores the index. A failure only makes a search longer, so imports work while the metadata is away.
func (p *partition) exchangeIndex(ctx context.Context, later []byte) []byte {
	ctx, cancel := p.im.withTimeout(ctx, 4)
	defer cancel()
	stored, _ := p.im.log.ImportIndex(ctx, p.number, later)
	return stored
}

// extend adds the transactions from an ID on to an index, and stores it.
func (p *partition) extend(ctx context.Context, x *importindex.Index, from waltz.ID, bounds waltz.Bounds) error {
	if from > bounds.HighWaterMark {
		return nil
	}
	err := p.scan(ctx, from-1, bounds.HighWaterMark, func(tx *waltz.Committed) error {
		x.Add(tx.ID, tx.Stamp, tx.Key != "", tx.LockHashes())
		return nil
	})
	p.exchangeIndex(ctx, x.Encode())
	return p.explain(err, max(from, x.Next) < bounds.LocalStart, false)
}

// explain adds the remedy to the error of a search below the local start.
func (p *partition) explain(err error, trimmed, begun bool) error {
	if err == nil || !trimmed || errors.Is(err, errOtherImport) {
		return err
	}
	remedy := "If the trimmed part of the log has no row of this import, give --skip-archive"
	if begun {
		remedy = "If that is lost, import only the missing rows, under another --id"
	}
	return fmt.Errorf("%w: only the log's archive can tell which rows of this import the log has had. %s", err, remedy)
}
