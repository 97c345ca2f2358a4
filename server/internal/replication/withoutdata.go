package replication

import (
	"cmp"
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// ReadWithoutData is like Read, but the records come without their data. bytesMax limits
// what is sent. A storage also limits what it reads from its disk for one call, so
// ReadWithoutData may return fewer records than would fit.
func (s *Session) ReadWithoutData(ctx context.Context, first, last txn.ID, bytesMax int) (f record.Frame, err error) {
	if last, err = s.readable(first, last); err != nil {
		return nil, err
	}
	err = s.ask(ctx, nil, first, func(ctx context.Context, r Storage) (n int, err error) {
		if f, err = r.ReadWithoutData(ctx, s.c.Partition, first, last, bytesMax); err == nil {
			n, err = stored(f)
		}
		if err == nil {
			err = s.ours(f)
		}
		return n, err
	})
	if err != nil {
		err = cmp.Or(s.checkStart(first), err)
		return nil, fmt.Errorf("read partition %d from %d to %d without data: %w", s.c.Partition, first, last, err)
	}
	return f, nil
}

// stored returns how many bytes the records of a frame have on the disk, where they have
// their data. The storage has read so much to answer, and the time that it took is judged by
// that. stored also verifies the records.
func stored(f record.Frame) (bytes int, _ error) {
	for r, err := range f.All() {
		if err != nil {
			return bytes, err
		}
		bytes += record.Size(r.LockCount(), len(r.Key), r.DataLen)
	}
	return bytes, nil
}
