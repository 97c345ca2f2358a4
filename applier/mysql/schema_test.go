package mysql

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/txcontext"
)

func TestASnapshotThatIsOlderThanItsTableFails(t *testing.T) {
	s := newTable(t)
	for _, migration := range [][]string{
		{"ALTER TABLE t MODIFY i bigint"},
		{"ALTER TABLE t FORCE"},
		{"TRUNCATE t", "INSERT INTO t VALUES (1, 100)"},
		{"CREATE TABLE shadow LIKE t", "INSERT INTO shadow SELECT * FROM t", "RENAME TABLE t TO old, shadow TO t"},
	} {
		_, err := s.db.Exec("REPLACE INTO t VALUES (1, 100)")
		require.NoError(t, err)

		err = s.d.Snapshot(t.Context(), s.r.Ref, "", func(ctx context.Context, v *Snapshot, _ txcontext.State) error {
			for _, statement := range migration {
				_, err := s.db.Exec(statement)
				require.NoError(t, err)
			}
			if v.QueryRowContext(ctx, "SELECT i FROM t").Scan(new(int)) != nil {
				return txcontext.Decline(errors.New("there is no such row"))
			}
			return nil
		})

		require.ErrorIs(t, err, txcontext.ErrSchemaChanged, migration[0])
	}
}
