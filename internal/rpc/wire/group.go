package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Attempt is an attempt with its place in a client's stream. Its slices share the
// memory of the group that it came in.
type Attempt struct {
	Seq       uint64 // number that the client gave it in the stream
	Partition txn.Partition
	Contender txn.Contender
	txn.Attempt

	locksFrom, locksTo int    // indexes in the group's locks, used while decoding
	afterFrom, afterTo int    // the same for after
	afterHWM           txn.ID // replaces ClientHWM if there is an After
}

// Clone returns a copy that shares no memory with a.
func (a *Attempt) Clone() Attempt {
	c := *a
	c.Attempt = a.Attempt.Clone()
	return c
}

// AppendGroup is a decoded AppendRequest. Its attempts share the memory of the received
// buffer, which goes back to its pool with the last Release. Use [NewAppendGroup] to make
// one.
type AppendGroup struct {
	ClusterKey string
	Attempts   []Attempt

	locks []txn.Lock
	after []txn.After
	buf   mem.Buffer
	refs  atomic.Int32
}

var groups = sync.Pool{New: func() any { return new(AppendGroup) }}

// NewAppendGroup returns an empty group with one reference.
func NewAppendGroup() *AppendGroup {
	g := groups.Get().(*AppendGroup)
	g.refs.Store(1)
	return g
}

// Retain adds a reference.
func (g *AppendGroup) Retain() { g.refs.Add(1) }

// Release gives back a reference. After the last one, neither the group nor its attempts
// may be used.
func (g *AppendGroup) Release() {
	if g.refs.Add(-1) > 0 {
		return
	}
	if g.buf != nil {
		g.buf.Free()
		g.buf = nil
	}
	clear(g.Attempts)
	g.ClusterKey, g.Attempts, g.locks = "", g.Attempts[:0], g.locks[:0]
	g.after = g.after[:0]
	groups.Put(g)
}

// poolBytesMax is the largest message that is copied into a buffer from gRPC's pool. The
// pool's next larger buffers have 1 MiB, and it clears all of that for each message.
const poolBytesMax = 32 << 10

// UnmarshalWire decodes an AppendRequest.
func (g *AppendGroup) UnmarshalWire(data mem.BufferSlice) error {
	if len(data) > 1 && data.Len() > poolBytesMax {
		g.buf = mem.SliceBuffer(data.Materialize())
	} else {
		g.buf = data.MaterializeToBuffer(mem.DefaultBufferPool())
	}
	return g.decode(g.buf.ReadOnlyData())
}

func (g *AppendGroup) decode(b []byte) error {
	firstSeq := uint64(0)
	err := Fields(b, func(num protowire.Number, v Value) (err error) {
		switch num {
		case 1:
			firstSeq, err = v.Uint64()
		case 2:
			g.Attempts = append(g.Attempts, Attempt{})
			err = g.decodeAttempt(&g.Attempts[len(g.Attempts)-1], v)
		case 3:
			var key []byte
			key, err = v.Bytes()
			g.ClusterKey = string(key)
		}
		return err
	})
	for i := range g.Attempts {
		a := &g.Attempts[i]
		a.Seq = firstSeq + uint64(i)
		a.Locks = g.locks[a.locksFrom:a.locksTo:a.locksTo]
		if a.afterFrom < a.afterTo {
			a.After, a.ClientHWM = g.after[a.afterFrom:a.afterTo:a.afterTo], a.afterHWM
		}
	}
	if err != nil {
		return fmt.Errorf("decode append request: %w", err)
	}
	return nil
}

func (g *AppendGroup) decodeAttempt(a *Attempt, v Value) error {
	b, err := v.Bytes()
	if err != nil {
		return err
	}
	a.locksFrom, a.afterFrom = len(g.locks), len(g.after)
	err = Fields(b, func(num protowire.Number, v Value) error { return g.decodeField(a, num, v) })
	a.locksTo, a.afterTo = len(g.locks), len(g.after)
	return err
}

func (g *AppendGroup) decodeField(a *Attempt, num protowire.Number, v Value) (err error) {
	var n uint64
	switch num {
	case 1:
		n, err = v.Uint64()
		a.Partition = txn.Partition(n)
	case 2:
		n, err = v.Fixed64()
		binary.BigEndian.PutUint64(a.Request[:8], n)
	case 3:
		n, err = v.Fixed64()
		binary.BigEndian.PutUint64(a.Request[8:], n)
	case 4:
		n, err = v.Uint64()
		a.ClientHWM = txn.ID(protowire.DecodeZigZag(n))
	case 5:
		n, err = v.Uint64()
		a.SentHWM = txn.ID(protowire.DecodeZigZag(n))
	case 6:
		n, err = v.Uint64()
		a.Resend = n != 0
	case 7:
		n, err = v.Uint64()
		a.Header = txn.Header(protowire.DecodeZigZag(n & math.MaxUint32))
	case 8:
		err = g.decodeLocks(v, txn.LockWrite)
	case 9:
		err = g.decodeLocks(v, txn.LockRead)
	case 10:
		err = g.decodeLocks(v, txn.LockAppend)
	case 11:
		a.Key, err = v.Bytes()
	case 12:
		a.Data, err = v.Bytes()
	case 13:
		err = g.decodeAfter(v)
	case 14:
		n, err = v.Uint64()
		a.afterHWM = txn.ID(protowire.DecodeZigZag(n))
	case 15:
		n, err = v.Uint64()
		a.AfterCommitted = n != 0
	case 16:
		n, err = v.Fixed64()
		a.Contender = txn.Contender(n)
	case 17:
		err = decodePoint(&a.Seen, v)
	}
	return err
}

func decodePoint(p *txn.Point, v Value) error {
	b, err := v.Bytes()
	if err != nil {
		return err
	}
	return Fields(b, func(num protowire.Number, v Value) (err error) {
		var n uint64
		switch num {
		case 1:
			n, err = v.Uint64()
			p.ID = txn.ID(protowire.DecodeZigZag(n))
		case 2:
			n, err = v.Uint64()
			p.Stamp = txn.SessionID(n)
		}
		return err
	})
}

func (g *AppendGroup) decodeAfter(v Value) error {
	b, err := v.Bytes()
	if err != nil {
		return err
	}
	var after txn.After
	err = Fields(b, func(num protowire.Number, v Value) (err error) {
		var n uint64
		switch num {
		case 1:
			n, err = v.Fixed64()
			after.Lock = txn.LockHash(n)
		case 2:
			n, err = v.Fixed64()
			binary.BigEndian.PutUint64(after.Request[:8], n)
		case 3:
			n, err = v.Fixed64()
			binary.BigEndian.PutUint64(after.Request[8:], n)
		}
		return err
	})
	g.after = append(g.after, after)
	return err
}

// decodeLocks decodes a repeated fixed64 field, which may be packed or not.
func (g *AppendGroup) decodeLocks(v Value, mode txn.LockMode) error {
	if v.typ == protowire.Fixed64Type {
		g.locks = append(g.locks, txn.Lock{Hash: txn.LockHash(v.num), Mode: mode})
		return nil
	}
	b, err := v.Bytes()
	if err != nil {
		return err
	}
	if len(b)%8 != 0 {
		return errors.New("packed locks are cut off")
	}
	for ; len(b) > 0; b = b[8:] {
		g.locks = append(g.locks, txn.Lock{Hash: txn.LockHash(binary.LittleEndian.Uint64(b)), Mode: mode})
	}
	return nil
}
