package replay

import (
	"encoding/binary"
	"slices"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/base/extsort"
	"github.com/waltz-log/waltz/waltz"
)

// spill has the entries for which the memory had no room. Only the process that writes them can read them:
//
//	key     table (2 bytes) | the row's key
//	value   remarks | number of writers | function, partition and ID of each writer | the row
//
// The numbers of a value are uvarints. The value of an empty entry is empty.
type spill struct {
	extsort.Map
	tables    interned[*model.Subject]
	functions interned[Function]
	remarks   interned[remarks]
	key       []byte // a buffer
}

// interned gives numbers to a few values.
type interned[T comparable] []T

func (all *interned[T]) number(one T) uint64 {
	if !slices.Contains(*all, one) {
		*all = append(*all, one)
	}
	return uint64(slices.Index(*all, one))
}

func (s *spill) add(all map[model.RowID]entry) error {
	keys := map[uint64][]string{}
	for id := range all {
		table := s.tables.number(id.Of)
		keys[table] = append(keys[table], id.Key)
	}

	return s.Add(len(all), func(yield func(key, value []byte) bool) {
		var value []byte
		for table, of := range s.tables {
			slices.Sort(keys[uint64(table)])
			for _, key := range keys[uint64(table)] {
				id := model.RowID{Of: of, Key: key}
				value = s.encode(value[:0], all[id])
				if !yield(s.keyOf(id), value) {
					return
				}
			}
		}
	})
}

func (s *spill) keyOf(id model.RowID) []byte {
	s.key = append(binary.BigEndian.AppendUint16(s.key[:0], uint16(s.tables.number(id.Of))), id.Key...)
	return s.key
}

func (s *spill) idOf(key []byte) model.RowID {
	return model.RowID{Of: s.tables[binary.BigEndian.Uint16(key)], Key: string(key[2:])}
}

func (s *spill) encode(to []byte, e entry) []byte {
	if e.empty() {
		return to
	}

	to = binary.AppendUvarint(to, s.remarks.number(e.remarks))
	to = binary.AppendUvarint(to, uint64(len(e.writers)))
	for _, w := range e.writers {
		to = binary.AppendUvarint(to, s.functions.number(w.Function))
		to = binary.AppendUvarint(to, uint64(w.at.Partition))
		to = binary.AppendUvarint(to, uint64(w.at.ID))
	}
	return append(to, e.row...)
}

func (s *spill) decode(value []byte) (e entry) {
	if len(value) == 0 {
		return e
	}
	next := func() uint64 {
		number, size := binary.Uvarint(value)
		value = value[size:]
		return number
	}

	e.remarks = s.remarks[next()]
	for range next() {
		e.writers = append(e.writers, writer{s.functions[next()], Position{waltz.Partition(next()), waltz.ID(next())}})
	}
	e.row = rowtype.Row(value)
	return e
}
