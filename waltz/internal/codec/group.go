package codec

import (
	"encoding/binary"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Tags of the fields of AppendRequest, Transaction and After. proto/clientpb/client.proto
// has their numbers.
const (
	tagFirstSeq     = 1<<3 | byte(protowire.VarintType)
	tagTransactions = 2<<3 | byte(protowire.BytesType)
	tagClusterKey   = 3<<3 | byte(protowire.BytesType)

	tagPartition      = 1<<3 | byte(protowire.VarintType)
	tagRequestHi      = 2<<3 | byte(protowire.Fixed64Type)
	tagRequestLo      = 3<<3 | byte(protowire.Fixed64Type)
	tagClientHWM      = 4<<3 | byte(protowire.VarintType)
	tagSentHWM        = 5<<3 | byte(protowire.VarintType)
	tagResend         = 6<<3 | byte(protowire.VarintType)
	tagHeader         = 7<<3 | byte(protowire.VarintType)
	tagKey            = 11<<3 | byte(protowire.BytesType)
	tagData           = 12<<3 | byte(protowire.BytesType)
	tagAfter          = 13<<3 | byte(protowire.BytesType)
	tagAfterHWM       = 14<<3 | byte(protowire.VarintType)
	tagAfterCommitted = 15<<3 | byte(protowire.VarintType)
	fieldContender    = 16 // its tag has two bytes
	fieldSeen         = 17

	tagPointID    = 1<<3 | byte(protowire.VarintType)
	tagPointStamp = 2<<3 | byte(protowire.VarintType)

	tagAfterLock = 1<<3 | byte(protowire.Fixed64Type) // the request ID has the same tags as in Transaction
)

var tagLocks = [...]byte{
	txn.LockWrite:  8<<3 | byte(protowire.BytesType),
	txn.LockRead:   9<<3 | byte(protowire.BytesType),
	txn.LockAppend: 10<<3 | byte(protowire.BytesType),
}

// Transaction is the part of a transaction that stays the same each time it is sent.
type Transaction struct {
	Partition txn.Partition
	Request   txn.RequestID
	ClientHWM txn.ID
	Header    txn.Header
	Locks     []txn.Lock
	Key       string
	Data      []byte
	After     []txn.After
	Contender txn.Contender
	Seen      txn.Point
}

// AppendBody appends the encoded transaction to dst. [Group.Add] adds the remaining
// fields.
func AppendBody(dst []byte, t *Transaction) []byte {
	dst = protowire.AppendVarint(append(dst, tagPartition), uint64(t.Partition))
	dst = appendRequest(dst, &t.Request)
	hwm := t.ClientHWM
	if len(t.After) > 0 {
		hwm = txn.None // so a server that ignores After finds a conflict with what the transaction rests on
	}
	dst = protowire.AppendVarint(append(dst, tagClientHWM), protowire.EncodeZigZag(int64(hwm)))
	dst = protowire.AppendVarint(append(dst, tagHeader), protowire.EncodeZigZag(int64(t.Header)))
	for mode := txn.LockRead; mode <= txn.LockAppend; mode++ {
		dst = appendLocks(dst, t.Locks, mode)
	}
	if t.Key != "" {
		dst = protowire.AppendString(append(dst, tagKey), t.Key)
	}
	dst = protowire.AppendBytes(append(dst, tagData), t.Data)
	if t.Contender != 0 {
		dst = protowire.AppendTag(dst, fieldContender, protowire.Fixed64Type)
		dst = protowire.AppendFixed64(dst, uint64(t.Contender))
	}
	if t.Seen.Stamp != 0 {
		dst = appendSeen(dst, t.Seen)
	}
	if len(t.After) > 0 {
		dst = appendAfter(dst, t)
	}
	return dst
}

// SeenBytes is an upper bound for the encoded Transaction.Seen.
const SeenBytes = 3 + 2*11

func appendSeen(dst []byte, p txn.Point) []byte {
	point := make([]byte, 0, SeenBytes)
	point = protowire.AppendVarint(append(point, tagPointID), protowire.EncodeZigZag(int64(p.ID)))
	point = protowire.AppendVarint(append(point, tagPointStamp), uint64(p.Stamp))
	return protowire.AppendBytes(protowire.AppendTag(dst, fieldSeen, protowire.BytesType), point)
}

func appendRequest(dst []byte, r *txn.RequestID) []byte {
	dst = binary.LittleEndian.AppendUint64(append(dst, tagRequestHi), binary.BigEndian.Uint64(r[:8]))
	return binary.LittleEndian.AppendUint64(append(dst, tagRequestLo), binary.BigEndian.Uint64(r[8:]))
}

// appendAfter ends a body. Its last byte is the value of after_committed.
func appendAfter(dst []byte, t *Transaction) []byte {
	const size = 3 * (1 + 8)
	for i := range t.After {
		dst = binary.LittleEndian.AppendUint64(append(dst, tagAfter, size, tagAfterLock), uint64(t.After[i].Lock))
		dst = appendRequest(dst, &t.After[i].Request)
	}
	dst = protowire.AppendVarint(append(dst, tagAfterHWM), protowire.EncodeZigZag(int64(t.ClientHWM)))
	return append(dst, tagAfterCommitted, 0)
}

// SetAfterCommitted makes the body of a transaction with After say that all that it rests on is
// committed.
func SetAfterCommitted(body []byte) { body[len(body)-1] = 1 }

func appendLocks(dst []byte, locks []txn.Lock, mode txn.LockMode) []byte {
	n := 0
	for _, l := range locks {
		if l.Mode == mode {
			n++
		}
	}
	if n == 0 {
		return dst
	}
	dst = protowire.AppendVarint(append(dst, tagLocks[mode]), uint64(8*n))
	for _, l := range locks {
		if l.Mode == mode {
			dst = binary.LittleEndian.AppendUint64(dst, uint64(l.Hash))
		}
	}
	return dst
}

// Group is one AppendRequest while it is built. When it is sent, gRPC takes its
// buffer. Call Begin to start the next message.
type Group struct {
	Pool *Pool
	buf  *[]byte
}

// Begin starts a message of about size bytes. Only the first message of a stream
// needs the clusterKey.
func (g *Group) Begin(size int, firstSeq uint64, clusterKey string) {
	g.buf = g.Pool.Get(size + 32 + len(clusterKey))
	b := protowire.AppendVarint(append((*g.buf)[:0], tagFirstSeq), firstSeq)
	if clusterKey != "" {
		b = protowire.AppendString(append(b, tagClusterKey), clusterKey)
	}
	*g.buf = b
}

// Framing is an upper bound for what a message has for a transaction in addition to
// its body.
const Framing = 6 + 11 + 2

// Add copies a body into the message. It adds the two fields that may change when the
// transaction is sent again. sentHWM is an ID that the transaction's own ID must be
// above. resend says that an earlier answer was lost.
func (g *Group) Add(body []byte, sentHWM txn.ID, resend bool) {
	mark := protowire.EncodeZigZag(int64(sentHWM))
	size := len(body) + 1 + protowire.SizeVarint(mark)
	if resend {
		size += 2
	}
	b := protowire.AppendVarint(append(*g.buf, tagTransactions), uint64(size))
	b = append(b, body...)
	b = protowire.AppendVarint(append(b, tagSentHWM), mark)
	if resend {
		b = append(b, tagResend, 1)
	}
	*g.buf = b
}

// take gives the buffer to gRPC, which returns it to the pool after the message was
// written.
func (g *Group) take() mem.BufferSlice {
	buf := g.buf
	g.buf = nil
	return mem.BufferSlice{mem.NewBuffer(buf, g.Pool)}
}
