package pgsource

import (
	"context"
	"database/sql"
	"errors"

	"github.com/jackc/pgx/v5/stdlib"
)

// Pool opens a pool for database/sql, whose connections have the settings of a [Conn].
func (s *Source) Pool(ctx context.Context) (*sql.DB, error) {
	db := stdlib.OpenDB(*s.sessionConfig())
	if err := db.PingContext(ctx); err != nil {
		return nil, errors.Join(s.connectError(err), db.Close())
	}
	return db, nil
}
