package replay

import (
	"encoding/binary"
	"slices"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/base/extsort"
	"github.com/waltz-log/waltz/internal/sql/rowpack"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/waltz"
)

// packed has the entries of [Rows]. Only the process that writes them can read them:
//
//	key     table (2 bytes) | the row's key
//	value   the row | remarks | function, partition and ID of each writer
//
// Package rowpack writes the parts of a value. The value of an empty entry is empty.
type packed struct {
	extsort.Map
	tables     interned[*model.Subject]
	functions  interned[Function]
	remarks    interned[remarks]
	key, value []byte // buffers
	cells      []schema.Value
}

// interned gives numbers to a few values.
type interned[T comparable] []T

func (all *interned[T]) number(one T) int64 {
	if !slices.Contains(*all, one) {
		*all = append(*all, one)
	}
	return int64(slices.Index(*all, one))
}

func (p *packed) keyOf(id model.RowID) []byte {
	p.key = append(binary.BigEndian.AppendUint16(p.key[:0], uint16(p.tables.number(id.Of))), id.Key...)
	return p.key
}

func (p *packed) idOf(key string) model.RowID {
	return model.RowID{Of: p.tables[binary.BigEndian.Uint16([]byte(key))], Key: key[2:]}
}

func (p *packed) encode(e entry) []byte {
	if e.row == rowtype.Missing && len(e.writers) == 0 {
		return nil
	}

	p.cells = append(p.cells[:0], schema.Value{Text: string(e.row)}, schema.Value{Int: p.remarks.number(e.remarks)})
	for _, w := range e.writers {
		function := schema.Value{Int: p.functions.number(w.Function)}
		p.cells = append(p.cells, function, schema.Value{Int: int64(w.at.Partition)}, schema.Value{Int: int64(w.at.ID)})
	}
	p.value = rowpack.Append(p.value[:0], p.cells)
	return p.value
}

func (p *packed) decode(value string) entry {
	if value == "" {
		return entry{}
	}

	p.cells = rowpack.Unpack(p.cells[:0], value)
	e := entry{row: rowtype.Row(p.cells[0].Text), remarks: p.remarks[p.cells[1].Int]}
	for w := range slices.Chunk(p.cells[2:], 3) {
		e.writers = append(e.writers, writer{p.functions[w[0].Int], Position{waltz.Partition(w[1].Int), waltz.ID(w[2].Int)}})
	}
	return e
}
