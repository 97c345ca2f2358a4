package archive

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

// The package's comment has the layout.
const (
	entryMagic     = "WALTZCAT"
	entryVersion   = 1
	entryFixedSize = 88
	stampSize      = 16
	sumSize        = 16
	// stampsCarried is how many stamps an entry repeats from the entry before it.
	stampsCarried = 256
	// packBytesMax is more than any pack has. It bounds what an entry can make a reader allocate.
	packBytesMax = 1 << 30
)

// entry is what the catalog says about a pack.
type entry struct {
	Pack
	// stamps has the stamp of each ID from stamps[0].First to Last. It begins at or below First.
	stamps session.Map
}

func (e entry) encode() []byte {
	le := binary.LittleEndian
	b := le.AppendUint32([]byte(entryMagic), entryVersion)
	b = le.AppendUint32(b, uint32(e.Partition))
	for _, n := range []int64{int64(e.First), int64(e.Last), int64(e.FirstTime), int64(e.LastTime), e.Bytes} {
		b = le.AppendUint64(b, uint64(n))
	}
	b = append(b, e.Sum[:]...)
	b = le.AppendUint64(b, uint64(e.blocks))
	b = le.AppendUint64(b, e.indexSum)
	for _, s := range e.stamps {
		b = le.AppendUint64(b, uint64(s.Stamp))
		b = le.AppendUint64(b, uint64(s.First))
	}
	sum := xxh3.Hash128(b).Bytes()
	return append(b, sum[:]...)
}

// decodeEntry verifies the bytes of an entry. Its errors continue after the entry's name.
func decodeEntry(data []byte) (entry, error) {
	le := binary.LittleEndian
	if len(data) < len(entryMagic)+4+sumSize || string(data[:len(entryMagic)]) != entryMagic {
		return entry{}, fmt.Errorf("has %d bytes that are not an entry of a catalog", len(data))
	}
	b := data[:len(data)-sumSize]
	if xxh3.Hash128(b).Bytes() != [sumSize]byte(data[len(b):]) {
		return entry{}, errors.New("has a wrong checksum")
	}
	if v := le.Uint32(b[8:]); v != entryVersion {
		return entry{}, fmt.Errorf("%w: it has version %d: use a newer release of Waltz", ErrNewerFormat, v)
	}
	malformed := errors.New("is malformed")
	if len(b) <= entryFixedSize || (len(b)-entryFixedSize)%stampSize != 0 {
		return entry{}, malformed
	}
	e := entry{Pack: Pack{
		Partition: txn.Partition(le.Uint32(b[12:])),
		First:     txn.ID(le.Uint64(b[16:])),
		Last:      txn.ID(le.Uint64(b[24:])),
		FirstTime: txn.Timestamp(le.Uint64(b[32:])),
		LastTime:  txn.Timestamp(le.Uint64(b[40:])),
		Bytes:     int64(le.Uint64(b[48:])),
		Sum:       [16]byte(b[56:]),
		blocks:    int64(le.Uint64(b[72:])),
		indexSum:  le.Uint64(b[80:]),
	}}
	previous := session.StampStart{Stamp: -1, First: txn.None}
	for b = b[entryFixedSize:]; len(b) > 0; b = b[stampSize:] {
		s := session.StampStart{Stamp: txn.SessionID(le.Uint64(b)), First: txn.ID(le.Uint64(b[8:]))}
		if s.Stamp <= previous.Stamp || s.First <= previous.First || s.First > e.Last {
			return entry{}, malformed
		}
		e.stamps = append(e.stamps, s)
		previous = s
	}
	e.LastStamp = previous.Stamp
	if e.stamps[0].First > e.First || e.First > e.Last || e.Bytes > packBytesMax || e.blocks < 1 || e.blocks > e.Bytes/blockBytes+1 || e.Bytes < 1 {
		return entry{}, malformed
	}
	return e, nil
}

// joinStamps returns the stamps of two neighboring ranges as one new map.
func joinStamps(lower, upper session.Map) session.Map {
	all := lower.Clone()
	for _, s := range upper {
		all = all.Extend(s.Stamp, s.First)
	}
	return all
}
