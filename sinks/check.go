package sinks

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/jackc/pgx/v5"

	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/tables"
)

// Check returns an error if Run would refuse the database: a name that somebody else uses, changed
// rules without a new version, or tables of your own that are not as the sink needs them. partitions
// is the number of partitions of the log. Nothing is changed.
//
// For a captured sink, call it on the result of [Sink.Preview]. Then the error is [Mistakes] if a SELECT
// would have another result in the database than on the source.
func (s *Sink) Check(ctx context.Context, partitions int) error {
	if err := s.needsBinding(askSource); err != nil {
		return err
	}
	d, err := dialectOf(s.options.DB)
	if err != nil {
		return err
	}
	if d == sqldialect.SQLite {
		path, err := sqlite.Path(s.options.DB)
		if err != nil {
			return err
		}
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			if s.external() {
				return fmt.Errorf("SINK040 there is no database %s", path)
			}
			if s.Captured() {
				return s.withSource(ctx, func(source *pgx.Conn) error { return s.checkSelects(ctx, d, nil, source) })
			}
			return nil // Run creates it
		}
	}
	if s.Captured() {
		return s.inRegistry(func(r *tables.Registry) error { return s.checkNextVersion(ctx, r) })
	}
	s, err = s.Current(ctx)
	if err != nil {
		return err
	}
	return s.inRegistry(func(r *tables.Registry) error { return r.Check(ctx, s.layout(d, partitions)) })
}

// Rights returns warnings about the rights of the database's user on tables of your own: those that the
// sink may need and lacks, and the right to drop them. Call it after [Sink.Check]. Nothing is changed.
func (s *Sink) Rights(ctx context.Context) (warnings []string, err error) {
	if !s.external() { // the sink creates its tables, so it has all rights
		return nil, nil
	}
	err = s.inRegistry(func(r *tables.Registry) error {
		warnings, err = r.Rights(ctx, s.layout(r.Dialect, 1))
		return err
	})
	return warnings, err
}
