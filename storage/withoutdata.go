package storage

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

const (
	// scanBytesMax is how many bytes one call of ReadWithoutData reads, unless a single
	// record is larger. The caller gets an answer before it thinks that the storage is dead,
	// also from a slow disk.
	scanBytesMax = 16 << 20
	// scanBytes is how many bytes ReadWithoutData reads at once.
	scanBytes = 1 << 20
)

// ReadWithoutData is like Read, but the records come without their data
// ([record.AppendWithoutData]). A server that opens a partition reads the end of its log in
// this way. It needs the requests, the locks and the times of many transactions, which are
// small, and not their data, which may be large.
//
// bytesMax limits the size of the frame, which has at least one record. ReadWithoutData
// verifies the records with their data, so it has to read the data from the disk. It stops
// after 16 MiB, and then returns fewer records than fit into bytesMax. The caller owns the
// frame.
func (s *Storage) ReadWithoutData(ctx context.Context, p txn.Partition, first, last txn.ID, bytesMax int) (record.Frame, error) {
	f, err := s.readWithoutData(ctx, p, first, last, bytesMax)
	if err != nil {
		return nil, fmt.Errorf("read transaction %d of partition %d without data: %w", first, p, err)
	}
	return f, nil
}

func (s *Storage) readWithoutData(ctx context.Context, p txn.Partition, first, last txn.ID, bytesMax int) (record.Frame, error) {
	r, err := s.serves(p)
	if err != nil {
		return nil, err
	}
	buf := make([]byte, scanBytes+ReadSlack)
	for {
		s.mu.Lock()
		cuts := r.Cuts
		s.mu.Unlock()
		f, err := s.scan(ctx, r, first, last, bytesMax, buf)
		// If the replica was truncated between two reads, the frame may have records of two
		// different logs.
		if !s.moved(r, 0, cuts, nil) {
			return f, err
		}
	}
}

// scan reads records and copies them without their data. It uses buf for reading.
func (s *Storage) scan(ctx context.Context, r *replica, first, last txn.ID, bytesMax int, buf []byte) (out record.Frame, _ error) {
	for next, read := first, 0; next <= last && read < scanBytesMax; {
		f, err := s.readReplica(ctx, r, next, last, scanBytes, buf)
		if err != nil && len(out) > 0 {
			break // the next call returns the error
		}
		if err != nil {
			return nil, err
		}
		for rec := range f.Trusted() {
			if len(out) > 0 && len(out)+record.Size(rec.LockCount(), len(rec.Key), 0) > bytesMax {
				return out, nil
			}
			out = record.AppendWithoutData(out, &rec)
			next = rec.ID + 1
		}
		read += max(len(f), scanBytes) // what did not fit into f was read, too
	}
	return out, nil
}
