package replicas

import (
	"bytes"
	"encoding/binary"

	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/storage/internal/damage"
	"github.com/waltz-log/waltz/storage/internal/journal"
)

// Retention has the fields of a [session.Trim] that a replica only remembers. A reset keeps them.
type Retention struct {
	Setting      []byte // never changed, only replaced
	SegmentBytes int64
}

// with returns r with those fields of change that are set.
func (r Retention) with(change Retention) Retention {
	if len(change.Setting) > 0 {
		r.Setting = change.Setting
	}
	if change.SegmentBytes > 0 {
		r.SegmentBytes = change.SegmentBytes
	}
	return r
}

// Trims reports whether the state needs format 2.
func (r *State) Trims() bool {
	return r.Now.Start > 0 || len(r.Retention.Setting) > 0 || r.Retention.SegmentBytes > 0
}

// The content of a journal entry of kind Trim, little endian:
//
//	offset size
//	     0    8  largest size of a segment; 0: unchanged
//	     8    4  length n of the setting; 0: unchanged
//	    12    n  setting
//	  12+n  16m  session map below the start: stamp, first ID; only if the log ends below it
//
// The first three fields are a Retention.
const retentionFixed = 12

// trimBody is that content.
type trimBody struct {
	Retention
	below session.Map
}

// TrimEntry returns the entry for a Trim that Next.CheckTrim has accepted. It returns false if the
// message changes nothing.
func (r *State) TrimEntry(m *session.Trim) (journal.Entry, bool) {
	var t trimBody
	if !bytes.Equal(m.Setting, r.NextRetention.Setting) {
		t.Setting = m.Setting
	}
	if m.SegmentBytes != r.NextRetention.SegmentBytes {
		t.SegmentBytes = m.SegmentBytes
	}
	if m.Start <= r.Next.Start && len(t.Setting) == 0 && t.SegmentBytes == 0 {
		return journal.Entry{}, false
	}
	if m.Start-1 > r.Next.Last {
		t.below = m.Map
	}
	content := appendMap(appendRetention(nil, t.Retention), t.below)
	return journal.Entry{Kind: journal.Trim, Partition: m.Partition, First: m.Start, Body: journal.StateBody(content)}, true
}

func appendRetention(b []byte, r Retention) []byte {
	b = binary.LittleEndian.AppendUint64(b, uint64(r.SegmentBytes))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(r.Setting)))
	return append(b, r.Setting...)
}

// cutRetention returns a copy of the Retention at the start of b, and the rest of b.
func cutRetention(b []byte) (r Retention, rest []byte, ok bool) {
	if len(b) < retentionFixed {
		return Retention{}, nil, false
	}
	r.SegmentBytes = int64(binary.LittleEndian.Uint64(b))
	n := uint64(binary.LittleEndian.Uint32(b[8:]))
	rest = b[retentionFixed:]
	if n > uint64(len(rest)) {
		return Retention{}, nil, false
	}
	r.Setting = append([]byte(nil), rest[:n]...)
	return r, rest[n:], true
}

func decodeTrim(body []byte) (trimBody, bool) {
	content, ok := journal.StateContent(body)
	if !ok {
		return trimBody{}, false
	}
	retention, rest, ok := cutRetention(content)
	return trimBody{Retention: retention, below: decodeMap(rest)}, ok && len(rest)%mapEntrySize == 0
}

// trimOf returns the content of an entry that TrimEntry has made or Recovery has checked. It is
// zero if the entry has lost its body.
func trimOf(e *journal.Entry) trimBody {
	t, _ := decodeTrim(e.Body)
	return t
}

// trim forgets the records below Now.Start, and their damage. Those in Tail never reach a segment.
// It returns how many bytes of memory were freed.
func (r *State) trim() (freed int) {
	before := r.Now.Start - 1
	if before < 0 {
		return 0
	}
	r.ClearDamage(0, before) // also counts in Moves, so a read that loses its file is repeated
	r.Synced = max(r.Synced, before)
	return r.Flushed(before)
}

// Untrimmed returns the part of d from the local start on, or nil if there is none.
func (r *State) Untrimmed(d *damage.Error) *damage.Error {
	switch start := r.Now.Start; {
	case d.First >= start:
		return d
	case d.Last < start:
		return nil
	default:
		part := *d
		part.First = start
		return &part
	}
}
