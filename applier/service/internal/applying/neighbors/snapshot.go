package neighbors

import (
	"context"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// rewriter is a snapshot of PostgreSQL. Its search path also applies to the native handle, so it rewrites all queries itself.
type rewriter interface {
	RewriteQueries(rewrite func(string) string)
}

// attacher is a snapshot of SQLite.
type attacher interface {
	Attach(file, schema string) error
}

// Prepare readies a snapshot for the application's queries. Waltz must not use the snapshot afterwards. n may be nil.
func (n *Names) Prepare(ctx context.Context, v model.View) error {
	if n == nil || n.dialect != sqldialect.PostgreSQL {
		return nil
	}
	return sqltable.Each(ctx, v.Conn(), "SELECT set_config('search_path', $1, true)", []any{n.path}, []any{new(string)}, nil)
}

// Over returns a handle for the application's queries in a prepared snapshot. n may be nil.
func (n *Names) Over(snapshot model.SQL) model.SQL {
	if n == nil {
		return snapshot
	}

	if r, is := snapshot.(rewriter); is {
		r.RewriteQueries(func(query string) string {
			query, _ = n.qualify(query)
			return query
		})
		return snapshot
	}
	return qualifying{snapshot, n}
}

// qualify adds schemas to the names of a query, and reports whether it needs SQLite's first file.
func (n *Names) qualify(query string) (_ string, attaches bool) {
	if len(n.schemas) == 0 {
		return query, false
	}

	for _, r := range slices.Backward(references(n.dialect, query)) {
		if schema := n.schemas[r.name]; schema != "" && r.schema == "" {
			query = query[:r.start] + n.dialect.Quote(schema) + "." + query[r.start:]
			attaches = attaches || schema == attachedAs
		}
	}
	return query, attaches
}

// qualifying is a snapshot of MySQL or SQLite. On those, package portable turns each QueryRow into a Query.
type qualifying struct {
	model.SQL
	names *Names
}

func (q qualifying) Query(ctx context.Context, query string, args ...any) (model.Rows, error) {
	query, attaches := q.names.qualify(query)
	if a, can := q.SQL.(attacher); can && attaches {
		if err := a.Attach(q.names.path, attachedAs); err != nil {
			return nil, err
		}
	}
	return q.SQL.Query(ctx, query, args...)
}
