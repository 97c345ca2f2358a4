package postgres

import (
	"cmp"
	"reflect"
	"slices"
)

// Arrays returns the arguments for unnest, so that a handler can write thousands of
// rows with one statement. T is a struct. Arrays returns one slice for each exported
// field, in their order:
//
//	type entry struct { ID, Account, Amount int64 }
//
//	tx.Queue(ctx, `INSERT INTO entries (id, account, amount)
//		SELECT * FROM unnest($1::bigint[], $2::bigint[], $3::bigint[])`, postgres.Arrays(rows)...)
//
// If a column may be NULL, its field must be a pointer.
func Arrays[T any](rows []T) []any {
	fields := reflect.VisibleFields(reflect.TypeFor[T]())
	fields = slices.DeleteFunc(fields, func(f reflect.StructField) bool { return !f.IsExported() || f.Anonymous })
	columns := make([]any, len(fields))
	values := reflect.ValueOf(rows)
	for i, f := range fields {
		column := reflect.MakeSlice(reflect.SliceOf(f.Type), len(rows), len(rows))
		for r := range rows {
			column.Index(r).Set(values.Index(r).FieldByIndex(f.Index))
		}
		columns[i] = column.Interface()
	}
	return columns
}

// Fold merges rows with the same key into one. For each further row with a key, it
// calls add with the first row and that one. It returns the rows in ascending order
// of their keys. Don't use the slice rows afterwards.
//
// Use it before an upsert, for two reasons. ON CONFLICT DO UPDATE fails if a
// statement has the same row twice. And partitions that write the same rows in
// different orders cause deadlocks.
//
// Two keys must be equal in Go if and only if they are equal in the column. This is
// so for integers, and for text with an ordinary collation. It is not so for "a" and
// "a " in a char(5), for "Sam" and "sam" in a citext, or for the texts 1.0 and 1.00
// in a numeric. For such keys, an upsert fails with 21000, and the applier tries
// smaller batches until it succeeds. An UPDATE with FROM would change the row only
// once, and DO NOTHING would keep the wrong row, both without an error. Fold such
// rows in SQL instead. Group them by the key, with the type, precision and collation
// of its column:
//
//	UPDATE stock AS t SET note = u.note, n = t.n + u.n
//	FROM (SELECT (array_agg(code ORDER BY i))[1] AS code,      -- the first
//	             (array_agg(note ORDER BY i DESC))[1] AS note, -- the last
//	             sum(n) AS n
//	      FROM unnest($1::text[], $2::text[], $3::bigint[]) WITH ORDINALITY AS r (code, note, n, i)
//	      GROUP BY r.code::char(5)) AS u
//	WHERE t.code = u.code::char(5)
//
// The same subquery works for an INSERT and a DELETE.
//
// In both ways, constraints and triggers see only the merged row. So a wrong value
// passes if the same batch replaces it. And only exact sums are the same wherever
// batches end: add floats, and numbers that the column rounds, with a statement for
// each row. Leave the least or greatest of texts to the server, which has its own order.
func Fold[T any, K cmp.Ordered](rows []T, key func(*T) K, add func(total, row *T)) []T {
	type total struct {
		key K
		row int
	}
	seen := make(map[K]int, len(rows))
	var totals []total
	for i := range rows {
		k := key(&rows[i])
		if first, has := seen[k]; has {
			add(&rows[first], &rows[i])
			continue
		}
		seen[k] = i
		totals = append(totals, total{k, i})
	}
	slices.SortFunc(totals, func(a, b total) int { return cmp.Compare(a.key, b.key) })
	out := make([]T, len(totals))
	for i, t := range totals {
		out[i] = rows[t.row]
	}
	return out
}
