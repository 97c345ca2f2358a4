package service

import (
	"bytes"
	"sync/atomic"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/applier/service/internal/shape"
	"github.com/waltz-log/waltz/waltz"
)

// parsed is what follows from the data of a transaction alone. Nobody changes it.
type parsed struct {
	kind     *kind // nil if the service leaves it out
	value    any
	found    shape.Found
	entities []change
	writes   []write
	failed   error // of the function that names the writes
}

// parse decodes the data of a transaction, and calls the functions of its kind.
func (k *kind) parse(c *waltz.Committed) (*parsed, error) {
	value, err := k.decode(*c)
	if err != nil {
		return &parsed{kind: k}, err
	}
	return k.parsed(value), nil
}

func (k *kind) parsed(value any) *parsed {
	p := &parsed{kind: k, value: value}
	if k.changes != nil {
		p.entities = k.changes(value)
	}
	p.writes, p.failed = k.writes(value, nil)
	return p
}

// recent has the last transactions that were parsed. The decision, the memory and the tables all need
// each one, and only the first of them does the work. It has only small values without pointers, which can be shared.
type recent [1024]atomic.Pointer[recentOne]

type recentOne struct {
	data []byte
	*parsed
}

// recentBytesMax limits the data of a transaction in recent.
const recentBytesMax = 1 << 10

func (r *recent) slot(k *kind, data []byte) *atomic.Pointer[recentOne] {
	if !k.plain || len(data) > recentBytesMax {
		return nil
	}
	return &r[xxh3.Hash(data)%uint64(len(r))]
}

// parse is like kind.parse, and also finds the fields.
func (r *recent) parse(k *kind, c *waltz.Committed) (*parsed, error) {
	slot := r.slot(k, c.Data)
	if slot != nil {
		if one := slot.Load(); one != nil && one.kind == k && bytes.Equal(one.data, c.Data) {
			return one.parsed, nil
		}
	}
	p, err := k.parse(c)
	if err == nil {
		k.scan(p, c.Data)
		if slot != nil {
			slot.Store(&recentOne{bytes.Clone(c.Data), p}) // it shares memory with all that has arrived with it
		}
	}
	return p, err
}

// add adds a transaction that is about to be appended.
func (r *recent) add(p *parsed, data []byte) {
	if slot := r.slot(p.kind, data); slot != nil {
		slot.Store(&recentOne{data, p})
	}
}

func (k *kind) scan(p *parsed, data []byte) {
	if k.json {
		p.found = k.shape.Scan(data)
	}
}
