package reads

import (
	"context"
	"database/sql"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sqldb"
)

// rivalConnections is the size of plain SQL's pool.
const rivalConnections = 16

// rival is the side of plain SQL. It has a copy of the records, and needs one statement and one round trip for each call.
type rival struct {
	exec  func(ctx context.Context, statement string, args ...any) error
	query func(ctx context.Context, statement string, arg int64) (int64, error)
}

func newRival(b *testing.B, address string) rival {
	require.NoError(b, sqldb.Exec(b.Context(), address,
		"CREATE TABLE rival AS SELECT * FROM records", "ALTER TABLE rival ADD PRIMARY KEY (id)", "CREATE INDEX rival_owner ON rival (owner)"))
	if strings.HasPrefix(address, "mysql:") {
		return rivalOnMySQL(b, address)
	}

	pool, err := pgxpool.New(b.Context(), fmt.Sprint(address, "&pool_max_conns=", rivalConnections))
	require.NoError(b, err)
	b.Cleanup(pool.Close)
	_, err = pool.Exec(b.Context(), "VACUUM ANALYZE")
	require.NoError(b, err)

	return rival{
		exec: func(ctx context.Context, statement string, args ...any) error {
			_, err := pool.Exec(ctx, statement, args...)
			return err
		},
		query: func(ctx context.Context, statement string, arg int64) (int64, error) {
			rows, _ := pool.Query(ctx, statement, arg) // the rows have the error
			defer rows.Close()
			return sumUpdates(rows)
		},
	}
}

func rivalOnMySQL(b *testing.B, address string) rival {
	u, err := url.Parse(address)
	require.NoError(b, err)
	db, err := sql.Open("mysql", fmt.Sprintf("%s@tcp(%s)%s?interpolateParams=true", u.User, u.Host, u.Path))
	require.NoError(b, err)
	b.Cleanup(func() { db.Close() })
	db.SetMaxOpenConns(rivalConnections)
	db.SetMaxIdleConns(rivalConnections)

	placeholders := strings.NewReplacer("$1", "?", "$2", "?")
	return rival{
		exec: func(ctx context.Context, statement string, args ...any) error {
			_, err := db.ExecContext(ctx, placeholders.Replace(statement), args...)
			return err
		},
		query: func(ctx context.Context, statement string, arg int64) (int64, error) {
			rows, err := db.QueryContext(ctx, placeholders.Replace(statement), arg)
			if err != nil {
				return 0, err
			}
			defer rows.Close()
			return sumUpdates(rows)
		},
	}
}

func (r rival) update(ctx context.Context, _ int, u updated) error {
	return r.exec(ctx, fmt.Sprintf("UPDATE rival SET f%d = $1, updates = updates + 1 WHERE id = $2", u.Field), u.Value, u.ID)
}

func (r rival) read(ctx context.Context, _ int, way string, id int64) (int64, error) {
	if way == get || way == staleGet {
		return r.query(ctx, "SELECT "+columns+" FROM rival WHERE id = $1", id)
	}
	return r.query(ctx, listQuery("rival"), id/perOwner)
}

func (rival) catchUp(context.Context) error { return nil }
