package sqltable

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Range is a range of keys, in a table whose key has one column. It includes From, and not Before.
type Range struct{ From, Before schema.Value }

// unionMax is how many ranges one query of MySQL reads.
const unionMax = 16

// LoadRanges calls each with the first rows of each range, or with the last ones if descending is
// set, and in any order. It reads no more than limit rows of a range, however large that is. The
// slice is used again for the next row.
func (t *Table) LoadRanges(ctx context.Context, c Conn, ranges []Range, descending bool, limit int, each func(cells []schema.Value) error) error {
	read := func(s Scanner) error { return t.EachRow(s, schema.ParseValue, each) }
	key := t.Dialect.Quote(t.Columns[0].Name)
	order := "t." + key
	if descending {
		order += " DESC"
	}
	within := func(from, before, limit string) string {
		return fmt.Sprintf("FROM %s AS t WHERE t.%s >= %s AND t.%[2]s < %[4]s ORDER BY %s LIMIT %s", t.Dialect.Quote(t.Name), key, from, before, order, limit)
	}
	if t.Dialect == sqldialect.PostgreSQL {
		return t.loadRangesPostgreSQL(ctx, c, within("u.low", "u.high", "$3"), ranges, limit, read)
	}
	one := "SELECT " + t.Texts() + " " + within("?", "?", "?")
	for len(ranges) > 0 {
		query := one
		some := ranges[:1]
		padding := 0
		if t.Dialect == sqldialect.MySQL && len(ranges) > 1 && !batched(c) { // padded, so that there are only two texts to prepare
			query = strings.Join(slices.Repeat([]string{"(" + one + ")"}, unionMax), " UNION ALL ")
			some = ranges[:min(len(ranges), unionMax)]
			padding = unionMax - len(some)
		}
		var args []any
		for _, r := range some {
			args = append(args, t.keyArgument(r.From), t.keyArgument(r.Before), limit)
		}
		for range padding {
			args = append(args, args[0], args[0], 0)
		}
		if err := c.Query(ctx, query, args, read); err != nil {
			return err
		}
		ranges = ranges[len(some):]
	}
	return nil
}

func (t *Table) keyArgument(v schema.Value) any { return t.Dialect.Argument(v, &t.Columns[0].Type) }

func (t *Table) loadRangesPostgreSQL(ctx context.Context, c Conn, within string, ranges []Range, limit int, read func(Scanner) error) error {
	keyType := &t.Columns[0].Type
	array, cast := ArrayType(keyType)
	bounds := xslices.Map(ranges, func(r Range) []schema.Value { return []schema.Value{r.From, r.Before} })
	given := fmt.Sprintf("(SELECT low%s, high%[1]s FROM unnest($1::%[2]s[], $2::%[2]s[]) AS b (low, high)) AS u", cast, array)
	clauses := fmt.Sprintf("FROM %s, LATERAL (SELECT * %s) AS t", given, within)
	return t.selectByIndex(ctx, c, clauses, []any{Array(keyType, bounds, 0), Array(keyType, bounds, 1), limit}, read)
}
