package waltz

import (
	"fmt"
	"unsafe"

	"github.com/waltz-log/waltz/internal/base/record"
)

// decoder turns the frames of a feed or a read into transactions. They use the memory
// of the frame.
type decoder struct {
	partition Partition
	last      ID                // ID of the previous transaction
	gap       bool              // IDs were skipped
	wanted    func(Header) bool // headers of transactions whose data must be there
}

// decode verifies checksums, partition and order. It allocates only the slice that it
// returns.
func (d *decoder) decode(f record.Frame) ([]Committed, error) {
	if len(f) == 0 {
		return nil, nil
	}
	out := make([]Committed, 0, d.estimate(f))
	for off := 0; off < len(f); {
		r, n, err := record.Decode(f[off:])
		if err != nil {
			return nil, fmt.Errorf("frame from the server, at offset %d: %w", off, err)
		}
		if err := d.accept(&r); err != nil {
			return nil, err
		}
		out = append(out, Committed{
			Partition: r.Partition, ID: r.ID, Stamp: r.Stamp, Header: r.Header, Time: r.Time.Time(),
			Key:  unsafe.String(unsafe.SliceData(r.Key), len(r.Key)), // safe: nobody changes these bytes of the frame
			Data: r.Data[:len(r.Data):len(r.Data)], DataLen: r.DataLen, Skipped: r.DataLeftOut, locks: r.Locks(), request: r.Request,
		})
		off += n
	}
	return out, nil
}

// estimate guesses the number of records from the size of the first one.
func (d *decoder) estimate(f record.Frame) int {
	if len(f) < record.HeaderSize {
		return 0
	}
	return len(f)/max(f.TrustedLen(), record.HeaderSize) + 1
}

// accept returns an error if a record can't follow the previous one.
func (d *decoder) accept(r *record.Record) error {
	switch {
	case r.Partition != d.partition:
		return fmt.Errorf("wrong answer from the server: it sent a transaction of partition %d instead of %d", r.Partition, d.partition)
	case r.ID <= d.last:
		return fmt.Errorf("wrong answer from the server: it sent transaction %d after %d", r.ID, d.last)
	case r.DataLeftOut && d.wanted(r.Header):
		return fmt.Errorf("wrong answer from the server: it left out the data of transaction %d", r.ID)
	}
	d.gap = d.gap || r.ID != d.last+1
	d.last = r.ID
	return nil
}
