package mysql

import (
	"context"
	"fmt"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// The key has AUTO_INCREMENT, because the server would store 0 there instead of refusing a null.
func TestAnUpsertNeverChangesARowWithAnotherKey(t *testing.T) {
	testrun.Also(testrun.OnMySQLInCI)
	t.Parallel()
	s := newSets(t, servers.MariaDB(t).NewDatabase(t))
	_, err := s.db.Exec("CREATE TABLE t (id int AUTO_INCREMENT, part int, n int NOT NULL UNIQUE, PRIMARY KEY (id, part)) SELECT 1 AS id, 1 AS part, 7 AS n")
	require.NoError(t, err)

	for _, field := range reflect.VisibleFields(reflect.TypeFor[Upsert]()) {
		u := Upsert{Table: "t", Key: []string{"id", "part"}}
		columns := reflect.ValueOf(&u).Elem().FieldByIndex(field.Index)
		if !columns.IsZero() {
			continue
		}
		columns.Set(reflect.ValueOf([]string{"n"}))

		for _, row := range [][]any{{2, 1, 7}, {1, 2, 7}} {
			err := s.apply(t.Context(), func(ctx context.Context, tx *Tx) error {
				set := u.For(tx)
				set.Add(3, 3, 3)
				set.Add(row...)
				return set.Exec(ctx)
			})

			require.Error(t, err, field.Name)
			fault, _ := FaultOf(err)
			require.Equal(t, applier.ClassData, fault.Class, field.Name)
			require.Contains(t, fault.Text, "unique index", field.Name)
			var rows string
			require.NoError(t, s.db.QueryRow("SELECT group_concat(id, part, n) FROM t").Scan(&rows))
			require.Equal(t, "117", rows, field.Name)
		}
	}
}

// For such a table, STRICT_TRANS_TABLES turns errors after the first row into warnings.
func TestAnUpsertChangesNoOtherRowOfMyISAM(t *testing.T) {
	testrun.Also(testrun.OnMySQLInCI)
	t.Parallel()
	s := newSets(t, servers.MariaDB(t).NewDatabase(t))
	_, err := s.db.Exec("CREATE TABLE t (id int PRIMARY KEY, n int UNIQUE) ENGINE=MyISAM SELECT 1 AS id, 7 AS n")
	require.NoError(t, err)

	err = s.apply(t.Context(), func(ctx context.Context, tx *Tx) error {
		set := Upsert{Table: "t", Key: []string{"id"}, Put: []string{"n"}}.For(tx)
		set.Add(2, 2)
		set.Add(3, 7)
		return set.Exec(ctx)
	})

	require.ErrorContains(t, err, "unique index")
	var n int
	require.NoError(t, s.db.QueryRow("SELECT n FROM t WHERE id = 1").Scan(&n))
	require.Equal(t, 7, n)
}

// The guard surrounds the value of the first column, so the second one shows what the first must have.
func TestTheGuardOfAnUpsertKeepsValuesOfAllTypes(t *testing.T) {
	testrun.Also(testrun.OnMySQLInCI)
	t.Parallel()
	s := newSets(t, servers.MariaDB(t).NewDatabase(t))
	for i, c := range columnTypes {
		u := Upsert{Table: fmt.Sprint("t", i), Key: []string{"id"}, Put: []string{"a", "b"}}
		_, err := s.db.Exec(fmt.Sprintf("CREATE TABLE %s (id int PRIMARY KEY, a %s NULL, b %[2]s NULL)", u.Table, c.name))
		require.NoError(t, err)

		for _, value := range append(append([]any{nil}, c.values...), nil) {
			require.NoError(t, s.apply(t.Context(), func(ctx context.Context, tx *Tx) error {
				set := u.For(tx)
				set.Add(1, value, value)
				return set.Exec(ctx)
			}), c.name)

			var guarded, plain []byte
			require.NoError(t, s.db.QueryRow("SELECT a, b FROM "+u.Table).Scan(&guarded, &plain))
			require.Equal(t, plain, guarded, c.name)
		}
	}
}
