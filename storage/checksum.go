package storage

import (
	"context"
	"fmt"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Digest is a checksum over the bytes of a range of records. Use it to compare replicas:
// it is the same if their records are the same. If they are not, it differs, except with
// a probability of 1 in 2^128. It does not depend on how the records lie in files.
type Digest struct {
	Partition   txn.Partition
	First, Last txn.ID
	Records     int64
	Bytes       int64
	Sum         [16]byte // XXH3-128 of all records, in the order of their IDs; big endian
}

// checksumRead is how many bytes Checksum reads at once.
const checksumRead = 256 << 10

// Checksum reads and verifies the records first to last, and returns their checksum. The
// replica may be out of service. Checksum reads as fast as the disk allows, so use small
// ranges. It returns the same errors as Read. There is no checksum of damaged records.
func (s *Storage) Checksum(ctx context.Context, p txn.Partition, first, last txn.ID) (Digest, error) {
	d := Digest{Partition: p, First: first, Last: last}
	if err := s.checksum(ctx, &d); err != nil {
		return Digest{}, fmt.Errorf("checksum of transactions %d to %d of partition %d: %w", first, last, p, err)
	}
	return d, nil
}

// Sum returns only the sum of [Storage.Checksum].
func (s *Storage) Sum(ctx context.Context, p txn.Partition, first, last txn.ID) ([16]byte, error) {
	d, err := s.Checksum(ctx, p, first, last)
	return d.Sum, err
}

func (s *Storage) checksum(ctx context.Context, d *Digest) error {
	r, err := s.replica(d.Partition)
	if err != nil {
		return err
	}
	h := xxh3.New()
	buf := make([]byte, checksumRead+ReadSlack)
	for next := d.First; next <= d.Last; next = d.First + txn.ID(d.Records) {
		f, err := s.readReplica(ctx, r, next, d.Last, checksumRead, buf)
		if err != nil {
			return err
		}
		_, _ = h.Write(f) // never fails
		d.Bytes += int64(len(f))
		for range f.Trusted() {
			d.Records++
		}
	}
	d.Sum = h.Sum128().Bytes()
	return nil
}
