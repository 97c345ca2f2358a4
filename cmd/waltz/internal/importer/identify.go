package importer

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/internal/base/importindex"
)

// identity finds the ID of an import that was given none. That ID is a hash of the content of the file's first row,
// so it stays when the file grows. Releases up to 0.9.0 have hashed all rows that the file had at the time.
type identity struct {
	content *xxh3.Hasher
	indexed map[uint64]bool // the keys of the imports in the log's indexes
	first   string          // the ID of the first row
	known   string          // the ID of the longest beginning of the file that the indexes have, or ""
}

// newIdentity returns the identity of a file without rows.
func (im *Import) newIdentity(ctx context.Context) (*identity, error) {
	indexes := make([]*importindex.Index, len(im.partitions))
	err := im.eachPartition(ctx, func(ctx context.Context, p *partition) (err error) {
		indexes[p.number], _, err = p.index(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}

	id := &identity{content: xxh3.New(), indexed: map[uint64]bool{}}
	for _, x := range indexes {
		for key := range x.Imports {
			id.indexed[key] = true
		}
	}
	return id, nil
}

// sum returns the ID of all rows so far.
func (id *identity) sum() string { return fmt.Sprintf("%x", id.content.Sum128().Bytes()) }

// add adds the next row.
func (id *identity) add(r *row) {
	_, _ = id.content.Write(binary.LittleEndian.AppendUint64(nil, r.Content)) // it never fails
	if id.first == "" {
		id.first = id.sum()
	}
	if len(id.indexed) == 0 {
		return
	}
	if sum := id.sum(); id.indexed[memberLock(sum).ID(0).Hash()] {
		id.known = sum
	}
}

// identify chooses the ID, and finds out what the log has of it.
func (im *Import) identify(ctx context.Context, id *identity) error {
	if id.known != "" {
		return im.resume(ctx, id.known)
	}

	// The indexes may have evicted an import of the whole file by an earlier release.
	if err := im.resume(ctx, id.sum()); err != nil {
		return err
	}
	begun := slices.ContainsFunc(im.partitions, func(p *partition) bool { return p.next > 0 || len(p.ahead) > 0 })
	if begun || id.first == "" || id.first == im.o.ID {
		return nil
	}
	return im.resume(ctx, id.first)
}
