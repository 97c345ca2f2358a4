package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// rangeBytesMax is the most that one request fetches, unless a block is larger.
const rangeBytesMax = 8 << 20

// Verify fetches a whole pack, and returns nil if it is as described. It holds 8 MiB at a time.
func (a *Archive) Verify(ctx context.Context, k Pack) error {
	return a.Scan(ctx, k, func(record.Frame) {})
}

// Sum verifies a whole pack, and returns the checksum of its records from first to last. It serves
// to compare a pack with replicas that have only a part of it.
func (a *Archive) Sum(ctx context.Context, k Pack, first, last txn.ID) ([16]byte, error) {
	if first < k.First || last > k.Last || first > last {
		return [16]byte{}, fmt.Errorf("compute the checksum of transactions %d to %d: the pack has only transactions %d to %d", first, last, k.First, k.Last)
	}
	h := xxh3.New()
	err := a.Scan(ctx, k, func(f record.Frame) {
		_, _ = h.Write(part(f, first, last, len(f))) // never fails
	})
	return h.Sum128().Bytes(), err
}

// Scan verifies a whole pack. It passes its records to take, which must not keep them.
func (a *Archive) Scan(ctx context.Context, k Pack, take func(record.Frame)) error {
	x, err := a.index(ctx, k)
	if err != nil {
		return err
	}
	buf := make([]byte, packHeaderSize)
	if err := a.getRange(ctx, k, 0, buf); err != nil {
		return err
	}
	if string(buf) != packHeader {
		return a.damagedPack(k, "has a wrong header")
	}
	h := xxh3.New()
	for len(x) > 0 {
		blocks := x.within(rangeBytesMax)
		if buf, _, err = a.fetch(ctx, k, blocks, buf); err != nil {
			return err
		}
		_, _ = h.Write(buf) // never fails
		take(buf)
		x = x[len(blocks):]
	}
	if h.Sum128().Bytes() != k.Sum {
		return a.damagedPack(k, "has other records than the catalog says")
	}
	return nil
}

// index fetches and verifies the index of a pack.
func (a *Archive) index(ctx context.Context, k Pack) (index, error) {
	buf := make([]byte, k.blocks*blockEntrySize+packFooterSize)
	if err := a.getRange(ctx, k, packHeaderSize+k.Bytes, buf); err != nil {
		return nil, err
	}
	x, err := decodeIndex(k, buf)
	if err != nil {
		return nil, a.damagedPack(k, "%v", err)
	}
	return x, nil
}

// fetch reads and verifies neighboring blocks, into buf if that is large enough. It returns the
// records and the number of the blocks before the first damaged one, also together with an error.
func (a *Archive) fetch(ctx context.Context, k Pack, blocks index, buf []byte) (record.Frame, int, error) {
	start := blocks[0].offset
	size := blocks[len(blocks)-1].end - start
	if int64(cap(buf)) < size {
		buf = make([]byte, size)
	}
	if err := a.getRange(ctx, k, start, buf[:size]); err != nil {
		return nil, 0, err
	}
	for i, b := range blocks {
		if err := b.check(k.Partition, buf[b.offset-start:b.end-start]); err != nil {
			return buf[:b.offset-start], i, a.damagedPack(k, "%v", err)
		}
	}
	return buf[:size], len(blocks), nil
}

func (a *Archive) getRange(ctx context.Context, k Pack, offset int64, buf []byte) error {
	switch err := a.store.GetRange(ctx, a.packName(k), offset, buf); {
	case errors.Is(err, fs.ErrNotExist):
		return a.missing(ctx, a.damagedPack(k, reasonMissing))
	case errors.Is(err, objectstore.ErrShort):
		return a.damagedPack(k, "is cut short")
	case errors.Is(err, ErrUnreadable):
		return a.damagedPack(k, "%v", err)
	case err != nil:
		return a.unreachable("read", a.packName(k), err)
	}
	return nil
}

// missing returns d, unless the whole store is empty. That is how a folder looks while it is not
// mounted, so it says nothing about the object.
func (a *Archive) missing(ctx context.Context, d *DamageError) error {
	names, err := a.store.List(ctx, "", "", 1)
	if err == nil && len(names) == 0 {
		err = errors.New("there is nothing at all: check the address, and that a folder is mounted")
	}
	if err != nil {
		return a.unreachable("read", d.Object, err)
	}
	return d
}

// part returns the records of a checked frame from first to last, which may be none. It returns
// more than bytesMax bytes only as a single record.
func part(f record.Frame, first, last txn.ID, bytesMax int) record.Frame {
	for len(f) > 0 && f.TrustedID() < first {
		f = f[f.TrustedLen():]
	}
	n := 0
	for n < len(f) && f[n:].TrustedID() <= last && (n == 0 || n+f[n:].TrustedLen() <= bytesMax) {
		n += f[n:].TrustedLen()
	}
	return f[:n:n]
}
