package segment

import "github.com/waltz-log/waltz/internal/base/vfs"

// output collects what will be written to a segment. A byte has the same place in its block of
// memory as in its block of the file. So whole blocks can be written past the page cache (see
// [vfs.WriteLarge]).
type output struct {
	memory []byte // aligned; the first skip bytes are not used
	skip   int
}

// begin prepares an empty output for the bytes from this offset of the file on.
func (o *output) begin(offset int64) {
	o.skip = int(offset % vfs.Block)
	o.grow(o.skip)
	o.memory = o.memory[:o.skip]
}

func (o *output) add(b []byte) {
	o.grow(len(b))
	o.memory = append(o.memory, b...)
}

func (o *output) grow(n int) {
	if need := len(o.memory) + n; need > cap(o.memory) {
		o.memory = append(vfs.Aligned(max(need, 2*cap(o.memory))), o.memory...)
	}
}

func (o *output) bytes() []byte { return o.memory[o.skip:] }

func (o *output) len() int { return len(o.memory) - o.skip }

func (o *output) clear() { o.memory, o.skip = o.memory[:0], 0 }
