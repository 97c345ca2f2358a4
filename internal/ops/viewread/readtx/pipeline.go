package readtx

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
)

// pipeline is a transaction of PostgreSQL. A call of Run is one round trip, which BEGIN and ROLLBACK share.
type pipeline struct {
	conn  *sql.Conn
	begun bool
}

func beginPipeline(ctx context.Context, db *sql.DB) (Tx, error) {
	conn, err := db.Conn(ctx)
	return &pipeline{conn: conn}, err
}

func (t *pipeline) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	return driver.ResultNoRows, t.Run(ctx, Statement{SQL: query, Args: args})
}

func (t *pipeline) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	if !t.begun {
		if err := t.Run(ctx); err != nil {
			return nil, err
		}
	}
	return t.conn.QueryContext(ctx, query, args...)
}

func (t *pipeline) Run(ctx context.Context, all ...Statement) error {
	if !t.begun {
		all = append([]Statement{{SQL: "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY"}}, all...)
		t.begun = true
	}
	if slices.ContainsFunc(all, func(s Statement) bool { return s.Last }) {
		all = append(slices.Clip(all), Statement{SQL: "ROLLBACK"})
	}
	return t.conn.Raw(func(raw any) error {
		s, err := sessionOf(ctx, raw.(*stdlib.Conn).Conn())
		if err == nil {
			err = s.send(ctx, all)
			s.failed = err != nil
		}
		return err
	})
}

func (t *pipeline) Close(ctx context.Context) {
	defer t.conn.Close()
	_ = t.conn.Raw(func(raw any) error { // the error makes the pool close the connection
		conn := raw.(*stdlib.Conn).Conn().PgConn()
		if conn.IsClosed() || conn.TxStatus() != 'I' && conn.Exec(ctx, "ROLLBACK").Close() != nil {
			return driver.ErrBadConn
		}
		return nil
	})
}

// session is a connection with its prepared statements.
type session struct {
	conn     *pgx.Conn
	direct   bool // there is no pooler, so prepared statements last
	prepared map[string]*pgconn.StatementDescription
	failed   bool // the cause may be a prepared statement that no longer fits its table
}

func sessionOf(ctx context.Context, conn *pgx.Conn) (*session, error) {
	const key = "readtx"
	data := conn.PgConn().CustomData()
	if s, known := data[key].(*session); known {
		return s, nil
	}
	s := &session{conn: conn, prepared: map[string]*pgconn.StatementDescription{}}
	err := conn.QueryRow(ctx, "SELECT pg_catalog.pg_backend_pid() = $1::bigint", conn.PgConn().PID()).Scan(&s.direct)
	if err == nil {
		data[key] = s
	}
	return s, err
}

func (s *session) send(ctx context.Context, all []Statement) (err error) {
	if s.direct && s.failed || len(s.prepared) >= preparedMax {
		if err := s.conn.DeallocateAll(ctx); err != nil {
			return err
		}
		clear(s.prepared)
	}
	var batch pgconn.Batch
	for _, statement := range all {
		if err := s.add(ctx, &batch, statement); err != nil {
			return err
		}
	}
	results := s.conn.PgConn().ExecBatch(ctx, &batch)
	for i := 0; err == nil && results.NextResult(); i++ {
		rows := pgx.RowsFromResultReader(s.conn.TypeMap(), results.ResultReader())
		if read := all[i].Read; read != nil {
			err = read(rows)
		}
		rows.Close()
	}
	return cmp.Or(results.Close(), err)
}

// add sends the arguments as text, so a statement means the same whether it is prepared or not.
func (s *session) add(ctx context.Context, batch *pgconn.Batch, statement Statement) (err error) {
	var args pgx.ExtendedQueryBuilder
	if err := args.Build(s.conn.TypeMap(), nil, statement.Args); err != nil {
		return err
	}
	query := statement.SQL
	if !statement.Quick || !s.direct {
		batch.ExecParams(query, args.ParamValues, nil, nil, nil)
		return nil
	}
	if s.prepared[query] == nil {
		if s.prepared[query], err = s.conn.Prepare(ctx, query, query); err != nil {
			return err
		}
	}
	batch.ExecStatement(s.prepared[query], args.ParamValues, nil, nil)
	return nil
}
