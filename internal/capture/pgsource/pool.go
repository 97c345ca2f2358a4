package pgsource

import (
	"context"
	"database/sql"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
)

// Pool opens a pool for database/sql, whose connections have the settings of a [Conn].
func (s *Source) Pool(ctx context.Context) (*sql.DB, error) {
	db := stdlib.OpenDB(*s.config, stdlib.OptionBeforeConnect(func(ctx context.Context, next *pgx.ConnConfig) error {
		config := s.sessionConfig()
		err := s.login.Prepare(ctx, config)
		*next = *config
		return err
	}))

	if err := db.PingContext(ctx); err != nil {
		return nil, errors.Join(s.connectError(err), db.Close())
	}
	return db, nil
}
