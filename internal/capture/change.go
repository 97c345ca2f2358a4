package capture

import (
	"encoding/binary"
	"math"
	"math/bits"
)

// Op says what a change does to a table.
type Op byte

// The operations. A change of a key is a Delete and a Put.
const (
	Put      Op = 'p' // inserts or replaces a row; it has all captured columns
	Patch    Op = 'u' // sets some columns of a row, if that exists; the source has not sent the others
	Delete   Op = 'd' // deletes a row, if it exists; it has the key
	Truncate Op = 't' // deletes all rows
	Clear    Op = 'r' // deletes the rows of a [Region]; release 0.4.0 refuses it
	Copied   Op = 'c' // like Put, but only for readers that are filled by its copy
)

// Change is a change of a table. It is encoded as uvarints, except for op and the values:
//
//	size of the rest, op (1 byte), table, copy
//	for each cell: column, size of the value plus 1 or 0 for null, value
type Change struct {
	Op    Op
	Table int64 // see [Table.ID]
	Copy  int64 // the number of the copy, or 0
	Cells []Cell
}

// Cell is the value of a column.
type Cell struct {
	Column int // see [Column.Number]
	// Value is PostgreSQL's text for it, or nil for null. It is in UTF-8, with DateStyle ISO, IntervalStyle
	// postgres, the time zone UTC, bytea in hex, and all digits of floating-point numbers.
	Value []byte
}

// Append appends the encoded change.
func (c *Change) Append(to []byte) []byte {
	size := 1 + sizeOf(uint64(c.Table)) + sizeOf(uint64(c.Copy))
	for _, cell := range c.Cells {
		size += sizeOf(uint64(cell.Column)) + sizeOf(cell.length()) + len(cell.Value)
	}
	to = binary.AppendUvarint(to, uint64(size))
	to = append(to, byte(c.Op))
	to = binary.AppendUvarint(to, uint64(c.Table))
	to = binary.AppendUvarint(to, uint64(c.Copy))
	for _, cell := range c.Cells {
		to = binary.AppendUvarint(to, uint64(cell.Column))
		to = binary.AppendUvarint(to, cell.length())
		to = append(to, cell.Value...)
	}
	return to
}

func (c Cell) length() uint64 {
	if c.Value == nil {
		return 0
	}
	return uint64(len(c.Value)) + 1
}

func sizeOf(n uint64) int { return (bits.Len64(n|1) + 6) / 7 }

// parse reads a change without its size, and reports whether it is valid.
func (c *Change) parse(data []byte) bool {
	if len(data) == 0 {
		return false
	}
	rest := cursor{data: data[1:]}
	c.Op = Op(data[0])
	c.Table = rest.number()
	c.Copy = rest.number()
	c.Cells = c.Cells[:0]
	for len(rest.data) > 0 && !rest.failed {
		cell := Cell{Column: int(rest.number())}
		if length := rest.number(); length > 0 {
			cell.Value = rest.bytes(length - 1)
		}
		c.Cells = append(c.Cells, cell)
	}
	switch c.Op {
	case Put, Patch, Delete, Truncate, Clear, Copied:
		return !rest.failed
	}
	return false
}

// Decoder finds the changes in the bytes of one commit. Its zero value is ready.
type Decoder struct {
	unfinished []byte // the beginning of a change
	change     Change
}

// Write calls each for the changes that end in the next piece of the bytes. A change and its values are
// valid only during that call.
func (d *Decoder) Write(piece []byte, each func(*Change) error) error {
	joined := len(d.unfinished) > 0
	if joined {
		d.unfinished = append(d.unfinished, piece...)
		piece = d.unfinished
	}
	whole := len(piece)
	for {
		size, n := binary.Uvarint(piece)
		if n < 0 {
			return ErrFormat
		}
		if n == 0 || size > uint64(len(piece)-n) {
			break
		}
		end := n + int(size)
		if !d.change.parse(piece[n:end]) {
			return ErrFormat
		}
		if err := each(&d.change); err != nil {
			return err
		}
		piece = piece[end:]
	}
	if !joined || len(piece) < whole { // otherwise a large value would be copied for each of its parts
		d.unfinished = append(d.unfinished[:0], piece...)
	}
	return nil
}

// End returns an error if the bytes have ended in the middle of a change. The decoder is then ready for
// another commit.
func (d *Decoder) End() error {
	cut := len(d.unfinished) > 0
	d.unfinished = nil
	if cut {
		return ErrFormat
	}
	return nil
}

// cursor reads encoded data. After a failure, its results mean nothing.
type cursor struct {
	data   []byte
	failed bool
}

func (c *cursor) number() int64 {
	value, n := binary.Uvarint(c.data)
	if n <= 0 || value > math.MaxInt64 {
		c.failed = true
		return 0
	}
	c.data = c.data[n:]
	return int64(value)
}

func (c *cursor) bytes(n int64) []byte {
	if n > int64(len(c.data)) {
		c.failed = true
		return nil
	}
	value := c.data[:n:n]
	c.data = c.data[n:]
	return value
}
