package anydb

import (
	"context"
	"database/sql"
)

// Row is one row.
type Row interface{ Scan(dest ...any) error }

// Rows are the rows of a query.
type Rows interface {
	Next() bool
	Scan(dest ...any) error
	Err() error
	Close() error
}

// SQL is what an adapter offers to a service.
type SQL interface {
	Exec(ctx context.Context, query string, args ...any) error
	QueryRow(ctx context.Context, query string, args ...any) Row
	Query(ctx context.Context, query string, args ...any) (Rows, error)
	Native() any
}

// Standard makes an [SQL] of a handle with the methods of database/sql.
func Standard[H StandardHandle](h H) SQL { return standard[H]{h} }

// StandardHandle has the methods of database/sql that [Standard] needs.
type StandardHandle interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

type standard[H StandardHandle] struct{ h H }

func (s standard[H]) Exec(ctx context.Context, query string, args ...any) error {
	_, err := s.h.ExecContext(ctx, query, args...)
	return err
}

func (s standard[H]) QueryRow(ctx context.Context, query string, args ...any) Row {
	return s.h.QueryRowContext(ctx, query, args...)
}

func (s standard[H]) Query(ctx context.Context, query string, args ...any) (Rows, error) {
	rows, err := s.h.QueryContext(ctx, query, args...) //nolint:rowserrcheck // the caller checks it
	if err != nil {
		return nil, err // not rows, which would be a nil pointer in an interface that is not nil
	}
	return rows, nil
}

func (s standard[H]) Native() any { return s.h }
