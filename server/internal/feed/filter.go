package feed

import (
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// filter removes what a subscriber did not ask for.
type filter struct {
	mode     Mode
	omitNone bool
	headers  map[txn.Header]struct{}
}

func newFilter(o Options) filter {
	f := filter{mode: o.Mode, omitNone: o.OmitNone, headers: make(map[txn.Header]struct{}, len(o.Headers))}
	for _, h := range o.Headers {
		f.headers[h] = struct{}{}
	}
	return f
}

// apply returns what to send of a frame, and how many records it leaves out. The result
// is the frame itself, a part of it or a copy. The given frame does not change.
func (f *filter) apply(frame record.Frame) (out record.Frame, omitted int) {
	switch f.mode {
	case Headers:
		return withoutData(frame), 0
	case Filtered:
		return f.matching(frame)
	}
	return frame, 0
}

func withoutData(frame record.Frame) record.Frame {
	var out []byte
	for r := range frame.Trusted() {
		if out == nil {
			out = make([]byte, 0, min(len(frame), record.HeaderSize*(len(frame)/frame.TrustedLen()+1)))
		}
		out = record.AppendWithoutData(out, &r)
	}
	return out
}

// matching returns the records whose header is in the set. If all are, it copies nothing.
// Of the other records, those with an idempotency key come without data. A view has to know
// every key of its partition, or a key could commit twice.
func (f *filter) matching(frame record.Frame) (_ record.Frame, omitted int) {
	var out []byte
	from, to := 0, 0 // the run of matching records that is not copied yet
	off := 0
	for r := range frame.Trusted() {
		off += frame[off:].TrustedLen()
		if _, ok := f.headers[r.Header]; ok {
			to = off
			continue
		}
		out = append(out, frame[from:to]...)
		from, to = off, off
		if len(r.Key) > 0 || f.omitNone {
			out = record.AppendWithoutData(out, &r)
		} else {
			omitted++
		}
	}
	if from == 0 {
		return frame[:to], omitted
	}
	return append(out, frame[from:to]...), omitted
}
