package postgres

import (
	"encoding/binary"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
)

// encodeArgs is like b.Build. It encodes arrays of integers and strings itself, because they carry
// the rows of a batch, and pgx allocates for each element.
func encodeArgs(b *pgx.ExtendedQueryBuilder, types *pgtype.Map, sd *pgconn.StatementDescription, args []any) error {
	var arrays [][]byte
	for i := range min(len(args), len(sd.ParamOIDs)) {
		array := encodeArray(args[i], sd.ParamOIDs[i])
		if array == nil {
			continue
		}
		if arrays == nil {
			arrays = make([][]byte, len(args))
			args = slices.Clone(args)
		}
		arrays[i] = array
		args[i] = nil
	}
	if err := b.Build(types, sd, args); err != nil {
		return err
	}
	for i, array := range arrays {
		if array != nil {
			b.ParamValues[i] = array
			b.ParamFormats[i] = pgx.BinaryFormatCode
		}
	}
	return nil
}

// encodeArray returns the binary form of an argument, or nil to leave it to pgx.
func encodeArray(arg any, oid uint32) (array []byte) {
	if all, _ := arg.([]int64); len(all) > 0 && oid == pgtype.Int8ArrayOID {
		array = beginArray(pgtype.Int8OID, len(all), 8*len(all))
		for _, n := range all {
			array = appendInt32(array, 8)
			array = binary.BigEndian.AppendUint64(array, uint64(n)) //nolint:gosec // the same bits
		}
	}
	if all, _ := arg.([]string); len(all) > 0 && oid == pgtype.TextArrayOID {
		bytes := 0
		for _, s := range all {
			bytes += len(s)
		}
		array = beginArray(pgtype.TextOID, len(all), bytes)
		for _, s := range all {
			array = appendInt32(array, len(s))
			array = append(array, s...)
		}
	}
	return array
}

// beginArray returns the header of an array, with room for its elements and their lengths.
func beginArray(elementOID, elements, bytes int) []byte {
	const dimensions, hasNulls, lowerBound = 1, 0, 1
	header := [...]int{dimensions, hasNulls, elementOID, elements, lowerBound}
	array := make([]byte, 0, 4*(len(header)+elements)+bytes)
	for _, n := range header {
		array = appendInt32(array, n)
	}
	return array
}

func appendInt32(to []byte, n int) []byte {
	return binary.BigEndian.AppendUint32(to, uint32(n)) //nolint:gosec // pgx refuses a message above 1 GiB
}
