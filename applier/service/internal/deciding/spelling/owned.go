package spelling

import (
	"strings"
	"sync"
)

// Owned remembers spellings that own their keys. When it is full, it forgets those that were not
// used for the longest time. The zero value is empty. Its methods may be called concurrently.
type Owned struct {
	mu         sync.Mutex
	young, old map[string]struct{}
	bytes      int // of young
}

const (
	ownedBytesMax = 16 << 20
	entryBytes    = 48 // without its text
)

// Has reports whether a spelling is known to own its key.
func (o *Owned) Has(key string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	_, has := o.young[key]
	if !has {
		if _, has = o.old[key]; has {
			o.addLocked(key)
		}
	}
	return has
}

// Add remembers that a spelling owns its key.
func (o *Owned) Add(key string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.addLocked(key)
}

func (o *Owned) addLocked(key string) {
	if o.young == nil || o.bytes > ownedBytesMax/2 {
		o.young, o.old, o.bytes = map[string]struct{}{}, o.young, 0
	}
	o.young[strings.Clone(key)] = struct{}{}
	o.bytes += len(key) + entryBytes
}
