// Package header reads and writes the first block of the files of a storage. The block
// says what kind of file it is, which format it has, and to which cluster it belongs. Its
// layout never changes. So every version of Waltz can see that a file is too new.
//
//	offset size
//	     0    8  magic: the kind of file
//	     8    4  format version
//	    12    4  CRC-32C of the whole block, calculated with zeros in this place
//	    16    8  number of the journal file, or first ID of the segment
//	    24    4  partition, or 0
//	    28    2  length of the cluster key
//	    30    2  zero
//	    32   64  cluster key
//	    96    .  zero, up to the length of the block
//
// All files have format 1, with one exception. The header of the storage's folder gets format 2
// before the journal has its first Trim. A release that knows only format 1 would take trimmed
// segments for damage.
package header

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

const (
	// Size is the minimum length of a header block.
	Size = 128
	// Version is the newest format that this code reads.
	Version = trimFormat
	// ClusterMax is the maximum length of a cluster key in bytes.
	ClusterMax = 64
	magicSize  = 8

	firstFormat = 1
	trimFormat  = 2
)

var (
	// ErrOtherCluster: the file was written by a storage of another cluster.
	ErrOtherCluster = errors.New("data belongs to another cluster")
	// ErrNewerFormat: the file was written by a newer Waltz.
	ErrNewerFormat = errors.New("data has a newer format than this version of Waltz knows")
	// ErrDamaged: the header is damaged.
	ErrDamaged = errors.New("header is damaged")
)

// Header is the content of the block.
type Header struct {
	Magic     string // eight bytes
	Cluster   string
	Number    uint64
	Partition txn.Partition
	Trims     bool // the block has format 2
}

// Encode returns a block of the given size, which must be at least Size.
func (h Header) Encode(size int) []byte {
	if len(h.Magic) != magicSize || len(h.Cluster) > ClusterMax || size < Size {
		panic(fmt.Sprintf("header: magic %q, cluster key of %d bytes, block of %d", h.Magic, len(h.Cluster), size))
	}
	b := make([]byte, size)
	le := binary.LittleEndian
	copy(b, h.Magic)
	format := uint32(firstFormat)
	if h.Trims {
		format = trimFormat
	}
	le.PutUint32(b[8:], format)
	le.PutUint64(b[16:], h.Number)
	le.PutUint32(b[24:], uint32(h.Partition))
	le.PutUint16(b[28:], uint16(len(h.Cluster)))
	copy(b[32:], h.Cluster)
	le.PutUint32(b[12:], checksum(b))
	return b
}

// Decode reads and verifies a block. The kind of file and the cluster must be the given
// ones. Errors wrap ErrDamaged, ErrNewerFormat or ErrOtherCluster.
func Decode(b []byte, magic, cluster string) (Header, error) {
	h, err := Parse(b, magic)
	if err == nil && h.Cluster != cluster {
		return Header{}, fmt.Errorf("cluster key is %q, not %q: %w", h.Cluster, cluster, ErrOtherCluster)
	}
	return h, err
}

// Parse is like Decode, but accepts any cluster.
func Parse(b []byte, magic string) (Header, error) {
	le := binary.LittleEndian
	if len(b) < Size || string(b[:magicSize]) != magic {
		return Header{}, fmt.Errorf("%w: it does not begin with %q", ErrDamaged, magic)
	}
	if got, want := checksum(b), le.Uint32(b[12:]); got != want {
		return Header{}, fmt.Errorf("%w: checksum is %08x, it says %08x", ErrDamaged, got, want)
	}
	format := le.Uint32(b[8:])
	if format > Version {
		return Header{}, fmt.Errorf("format %d, known up to %d: %w", format, Version, ErrNewerFormat)
	}
	n := le.Uint16(b[28:])
	if n > ClusterMax {
		return Header{}, fmt.Errorf("%w: cluster key of %d bytes", ErrDamaged, n)
	}
	return Header{
		Magic: magic, Cluster: string(b[32 : 32+n]), Number: le.Uint64(b[16:]), Partition: txn.Partition(le.Uint32(b[24:])),
		Trims: format >= trimFormat,
	}, nil
}

// checksum returns the checksum of a block, calculated with zeros in the place of the
// checksum.
func checksum(b []byte) uint32 {
	c := bytes.Clone(b)
	clear(c[12:16])
	return record.Checksum(c)
}
