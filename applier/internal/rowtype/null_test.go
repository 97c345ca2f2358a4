package rowtype

import (
	"database/sql"
	"reflect"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/stretchr/testify/require"
)

func typeOf[R any]() (*Type, error) { return Of(reflect.TypeFor[int](), reflect.TypeFor[R](), nil) }

func TestNullTypesHaveTheColumnsOfPointers(t *testing.T) {
	type wrapper struct{ sql.NullString }
	type nulls struct {
		At    sql.NullTime       `waltz:"null index"`
		Fee   sql.Null[int32]    `waltz:"null"`
		Price sql.NullString     `waltz:"null type=decimal(6,2)"`
		Owner uuid.NullUUID      `waltz:"null"`
		Seen  pgtype.Timestamptz `waltz:"null"`
		Note  wrapper            `waltz:"null"`
	}
	type pointers struct {
		At    *time.Time
		Fee   *int32
		Price *string `waltz:"type=decimal(6,2)"`
		Owner *uuid.UUID
		Seen  *time.Time
		Note  *string
	}
	rows, err := typeOf[nulls]()
	require.NoError(t, err)
	want, err := typeOf[pointers]()
	require.NoError(t, err)
	require.Equal(t, want.String(), rows.String())
	require.Empty(t, rows.Warnings)

	at := time.Unix(5, 0).UTC()
	full := nulls{
		sql.NullTime{Time: at, Valid: true},
		sql.Null[int32]{Valid: true},
		sql.NullString{String: "1.50", Valid: true},
		uuid.NullUUID{UUID: uuid.Max, Valid: true},
		pgtype.Timestamptz{Time: at, Valid: true},
		wrapper{sql.NullString{Valid: true}},
	}
	for _, row := range []nulls{{}, full} {
		packed, err := rows.Pack("1", reflect.ValueOf(&row).Elem())
		require.NoError(t, err)
		for _, cell := range rows.Cells(nil, "1", packed)[1:] {
			require.Equal(t, !row.At.Valid, cell.Null)
		}
		var back nulls
		require.NoError(t, rows.Unpack("1", packed, reflect.ValueOf(&back).Elem()))
		require.Equal(t, row, back)
	}
	full.Seen.InfinityModifier = pgtype.Infinity
	_, err = rows.Pack("1", reflect.ValueOf(&full).Elem())
	require.ErrorContains(t, err, "column seen: the time is not finite")
}

func TestNullTypesWithoutTheTagKeepTheirColumns(t *testing.T) {
	rows, err := typeOf[struct {
		Fee  sql.NullInt64
		Kept sql.NullInt64 `waltz:"notnull"`
	}]()
	require.NoError(t, err)
	require.Equal(t, "key (id int64), fee text as JSON object {Int64:number Valid:bool}, kept text as JSON object {Int64:number Valid:bool}", rows.String())
	require.Len(t, rows.Warnings, 1)
	require.Contains(t, rows.Warnings[0], "give the field Fee the tag `waltz:\"null\"`")

	_, err = typeOf[struct {
		Price pgtype.Numeric `waltz:"null"`
	}]()
	require.ErrorContains(t, err, "the tag null is for a struct with a value and the field Valid")
}
