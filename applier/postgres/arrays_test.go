package postgres

import (
	"math"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/stretchr/testify/require"
)

func TestArgumentsAreEncodedAsByPgx(t *testing.T) {
	sd := &pgconn.StatementDescription{ParamOIDs: []uint32{pgtype.Int8ArrayOID, pgtype.Int4ArrayOID, pgtype.TextArrayOID}}
	for _, args := range [][]any{
		{[]int64{math.MinInt64, -1, 0, math.MaxInt64}, []int64{1}, []string{"", "NULL", `{"é\`}},
		{[]int64{}, nil, []string(nil)},
		{[]int64(nil), nil, []string{}},
		{[]*int64{nil}, nil, []string{""}},
	} {
		var got, want pgx.ExtendedQueryBuilder
		require.NoError(t, encodeArgs(&got, pgtype.NewMap(), sd, args))
		require.NoError(t, want.Build(pgtype.NewMap(), sd, args))
		require.Equal(t, want.ParamValues, got.ParamValues)
		require.Equal(t, want.ParamFormats, got.ParamFormats)
	}
}

func BenchmarkArguments(b *testing.B) {
	sd := &pgconn.StatementDescription{ParamOIDs: []uint32{pgtype.Int8ArrayOID, pgtype.TextArrayOID}}
	args := []any{slices.Repeat([]int64{4711}, 1000), slices.Repeat([]string{"the text of some column"}, 1000)}
	types := pgtype.NewMap()
	var to pgx.ExtendedQueryBuilder
	b.Run("by=pgx", func(b *testing.B) {
		for b.Loop() {
			require.NoError(b, to.Build(types, sd, args))
		}
	})
	b.Run("by=waltz", func(b *testing.B) {
		for b.Loop() {
			require.NoError(b, encodeArgs(&to, types, sd, args))
		}
	})
}
