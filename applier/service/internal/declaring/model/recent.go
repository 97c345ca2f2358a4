package model

import (
	"bytes"
	"sync/atomic"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/waltz"
)

// Recent caches the last transactions that were parsed. The decision, the memory and the tables all
// need each one, and only the first of them does the work. It holds only small ones. A value
// with pointers is shared only if the application gets it nowhere but in the function of Apply,
// which must not change it.
type Recent [1024]atomic.Pointer[recentEntry]

type recentEntry struct {
	data []byte
	*Parsed
}

// recentBytesMax limits the data of a transaction in Recent.
const recentBytesMax = 4 << 10

func (r *Recent) slot(k *Kind, data []byte) *atomic.Pointer[recentEntry] {
	if !k.Plain && (k.Apply != nil || k.Write == nil) || len(data) > recentBytesMax {
		return nil
	}
	return &r[xxh3.Hash(data)%uint64(len(r))]
}

// Parse is like [Kind.Parse].
func (r *Recent) Parse(k *Kind, c *waltz.Committed) (*Parsed, error) {
	slot := r.slot(k, c.Data)
	if slot == nil {
		return k.Parse(c)
	}
	if e := slot.Load(); e != nil && e.Kind == k && bytes.Equal(e.data, c.Data) {
		return e.Parsed, nil
	}
	p, err := k.Parse(c)
	if err == nil {
		data := bytes.Clone(c.Data) // it shares memory with all that has arrived with it
		slot.Store(&recentEntry{data, p})
	}
	return p, err
}

// Add adds a transaction that is about to be appended.
func (r *Recent) Add(p *Put) {
	if !p.Kind.Plain && !p.copyable { // its caller gets this very value, and may change it
		return
	}
	if slot := r.slot(p.Kind, p.Data); slot != nil {
		slot.Store(&recentEntry{p.Data, p.Parsed})
	}
}
