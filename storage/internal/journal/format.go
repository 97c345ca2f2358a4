package journal

import (
	"encoding/binary"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/storage/internal/buffer"
)

// Block is the unit in which the journal is written. Each group takes whole blocks, so the
// write of a group never touches the blocks of earlier groups.
const Block = 4096

const (
	fileMagic   = "WALTZJRN"
	groupMagic  = 0x50524757 // "WGRP"
	groupHeader = 48
	entryHeader = 48
)

// Kind is the kind of an entry.
type Kind uint8

// The kinds, each with the fields of Entry that it uses. All of them use Partition.
const (
	// State has the state of a replica in Body: everything except its records. The first
	// group of each file has a State for every replica. In other groups, a State creates a
	// new replica.
	State Kind = 1 + iota
	// Records adds the frame in Body. First and Last are its records, Session is the
	// stamp of the last record, and Committed the last committed transaction.
	Records
	// Promise promises Session.
	Promise
	// Install installs Session.
	Install
	// Truncate removes all records above Last.
	Truncate
	// Flushed says that synced segments have all records up to Last.
	Flushed
	// Reset gives the replica a new incarnation, which is in Session. The replica keeps its
	// records from First to Last, which are in synced segments. First is its local start.
	Reset
	// Service says whether the replica takes messages. Session is a replicas.Service.
	Service
	// Damaged says that the records First to Last can't be read. Body has the details.
	Damaged
	// Repaired says that the records First to Last are no longer damaged.
	Repaired
	// Gone says that the replica and its files no longer exist.
	Gone
	// Trim raises the local start to First. Body has the rest of the message. Only a storage of
	// format 2 has this kind.
	Trim
)

func (k Kind) String() string {
	switch k {
	case State:
		return "state"
	case Records:
		return "records"
	case Promise:
		return "promise"
	case Install:
		return "install"
	case Truncate:
		return "truncate"
	case Flushed:
		return "flushed"
	case Reset:
		return "reset"
	case Service:
		return "service"
	case Damaged:
		return "damaged"
	case Repaired:
		return "repaired"
	case Gone:
		return "gone"
	case Trim:
		return "trim"
	}
	return fmt.Sprintf("kind(%d)", uint8(k))
}

// Entry is one change to one replica. See [Kind] for the meaning of the fields.
type Entry struct {
	Kind      Kind
	Partition txn.Partition
	First     txn.ID
	Last      txn.ID
	Session   txn.SessionID
	Committed txn.ID
	Body      []byte
}

// Group collects entries that are written and synced together.
type Group struct {
	pool   *buffer.Pool
	buffer *buffer.Buffer
	buf    []byte // the used part of buffer; aligned, for direct writes
	count  int
}

// NewGroup returns an empty group with room for the given number of bytes. It grows when
// needed. Its memory comes from the pool, which may be nil.
func NewGroup(pool *buffer.Pool, bytes int) *Group {
	b := pool.Get(bytes)
	return &Group{pool: pool, buffer: b, buf: b.Memory()[:groupHeader]}
}

// Buffer returns the memory of the group. The group is one of its users.
func (g *Group) Buffer() *buffer.Buffer { return g.buffer }

// Release says that the group is no longer needed. The results of Body stay valid for the
// other users of its buffer.
func (g *Group) Release() { g.buffer.Release() }

// Empty reports whether the group has no entries.
func (g *Group) Empty() bool { return g.count == 0 }

// Bytes returns the length of the group so far, with its header.
func (g *Group) Bytes() int { return len(g.buf) }

// Body returns n bytes of the group from offset on, where offset is a result of Add. They
// are valid for the users of the group's buffer, once nothing more is added to the group.
func (g *Group) Body(offset, n int) []byte { return g.buf[offset : offset+n : offset+n] }

// Add copies an entry into the group and returns the offset of its body there.
func (g *Group) Add(e Entry) int {
	start := len(g.buf)
	g.grow(entryHeader + len(e.Body))
	g.extend(entryHeader)
	g.buf = append(g.buf, e.Body...)
	putEntry(g.buf[start:], &e)
	g.count++
	return start + entryHeader
}

// grow makes room for n more bytes.
func (g *Group) grow(n int) {
	need := len(g.buf) + n
	if need <= cap(g.buf) {
		return
	}
	small := g.buffer
	g.buffer = g.pool.Get(need)
	g.buf = append(g.buffer.Memory(), g.buf...)
	small.Release()
}

// extend adds n zeros.
func (g *Group) extend(n int) {
	end := len(g.buf)
	g.grow(n)
	g.buf = g.buf[:end+n]
	clear(g.buf[end:])
}

func putEntry(b []byte, e *Entry) {
	le := binary.LittleEndian
	le.PutUint32(b[4:], uint32(len(e.Body)))
	le.PutUint32(b[8:], uint32(e.Partition))
	b[12] = byte(e.Kind)
	le.PutUint64(b[16:], uint64(e.First))
	le.PutUint64(b[24:], uint64(e.Last))
	le.PutUint64(b[32:], uint64(e.Session))
	le.PutUint64(b[40:], uint64(e.Committed))
	le.PutUint32(b, record.Checksum(b[4:entryHeader]))
}

// place is the position of a group in the journal, with its sequence number.
type place struct {
	file   uint64
	offset int64
	seq    uint64
}

// seal fills the last block of the group with zeros, sets the header and returns the
// bytes of the group. It may be called again with another place.
func (g *Group) seal(p place) []byte {
	g.extend(-len(g.buf) & (Block - 1))
	b, le := g.buf, binary.LittleEndian
	le.PutUint32(b, groupMagic)
	le.PutUint32(b[8:], uint32(len(b)))
	le.PutUint32(b[12:], uint32(g.count))
	le.PutUint64(b[16:], p.file)
	le.PutUint64(b[24:], uint64(p.offset))
	le.PutUint64(b[32:], p.seq)
	le.PutUint32(b[40:], record.Checksum(b[groupHeader:]))
	le.PutUint32(b[44:], 0)
	le.PutUint32(b[4:], record.Checksum(b[8:groupHeader]))
	return b
}

// head is the header of a group.
type head struct {
	place
	length, count int
	checksum      uint32
}

// readHead reads the header of a group at the start of b. It returns false if there is
// none.
func readHead(b []byte) (head, bool) {
	le := binary.LittleEndian
	if len(b) < groupHeader || le.Uint32(b) != groupMagic || le.Uint32(b[44:]) != 0 ||
		le.Uint32(b[4:]) != record.Checksum(b[8:groupHeader]) {
		return head{}, false
	}
	h := head{
		place:  place{file: le.Uint64(b[16:]), offset: int64(le.Uint64(b[24:])), seq: le.Uint64(b[32:])},
		length: int(le.Uint32(b[8:])), count: int(le.Uint32(b[12:])), checksum: le.Uint32(b[40:]),
	}
	return h, h.length >= Block && h.length%Block == 0
}

// belongs reports whether the group was written at this place, with the expected sequence
// number or a later one. If not, it is left over from an earlier use of the file.
func (h head) belongs(at place) bool {
	return h.file == at.file && h.offset == at.offset && h.seq >= at.seq
}

// whole reports whether b is the complete group that belongs to the header.
func (h head) whole(b []byte) bool {
	return len(b) == h.length && record.Checksum(b[groupHeader:]) == h.checksum
}

// readEntry returns the entry at the start of b, and its size. The body of the entry is a
// part of b and is not verified.
func readEntry(b []byte) (Entry, int, error) {
	le := binary.LittleEndian
	if len(b) < entryHeader {
		return Entry{}, 0, fmt.Errorf("%d bytes are too few for an entry", len(b))
	}
	if got, want := record.Checksum(b[4:entryHeader]), le.Uint32(b); got != want {
		return Entry{}, 0, fmt.Errorf("entry's checksum is %08x, it says %08x", got, want)
	}
	n := uint64(le.Uint32(b[4:])) + entryHeader
	if n > uint64(len(b)) {
		return Entry{}, 0, fmt.Errorf("entry of %d bytes in the %d that are left", n, len(b))
	}
	return Entry{
		Partition: txn.Partition(le.Uint32(b[8:])), Kind: Kind(b[12]),
		First: txn.ID(le.Uint64(b[16:])), Last: txn.ID(le.Uint64(b[24:])),
		Session: txn.SessionID(le.Uint64(b[32:])), Committed: txn.ID(le.Uint64(b[40:])),
		Body: b[entryHeader:n:n],
	}, int(n), nil
}
