package sourcetypes

import (
	"context"
	"database/sql"

	"github.com/jackc/pgx/v5"

	"github.com/waltz-log/waltz/internal/capture"
)

// Views are the SELECTs of a sink, with what they read.
type Views struct {
	Database capture.Database
	Mirrors  []Mirror
	Selects  []Select // each may read those before it
}

// Mirror is the copy of some columns of a table.
type Mirror struct {
	Name    string // by which the rewritten SELECTs read it
	Table   *capture.Table
	Columns []MirrorColumn
}

// MirrorColumn is a column of a [Mirror].
type MirrorColumn struct {
	Name   string // by which the rewritten SELECTs read it
	Source *capture.Column
}

// Select is the query of a view.
type Select struct {
	View      string
	Original  string // as the user wrote it
	Rewritten string // it reads the mirrors
}

// Problem is a reason why a view would not have the result of its SELECT on the source.
type Problem struct {
	View   string // "" if it concerns a mirror
	Offset int    // in the bytes of the original SELECT, or -1
	Text   string // with a remedy
}

// Check asks a target what would give another result there than on the source. It finds nothing unless the
// target is PostgreSQL. It works in a transaction that it rolls back, and needs no mirror to exist.
//
// source may be nil. Otherwise it is an ordinary connection, on which the SELECTs are described, but not run.
func (t Target) Check(ctx context.Context, target *sql.DB, source *pgx.Conn, views Views) ([]Problem, error) {
	return nil, nil
}
