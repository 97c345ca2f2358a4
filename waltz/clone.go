package waltz

import (
	"bytes"
	"slices"
	"strings"
)

// Clone returns a transaction that shares no memory with those that have arrived with it. Use it for one that you keep for long.
func (c *Committed) Clone() Committed {
	clone := *c
	clone.Key, clone.Data, clone.locks = strings.Clone(c.Key), bytes.Clone(c.Data), slices.Clone(c.locks)
	return clone
}
