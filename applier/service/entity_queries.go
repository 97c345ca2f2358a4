package service

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
)

// queryWords collects the words of an entity's queries. The tables that it reads are among them.
type queryWords struct {
	queries sync.Map // of string
	count   atomic.Int32
	words   sync.Map // of string
}

// queriesMax limits the queries whose words are collected, because a load function may build a new query for each key.
const queriesMax = 64

func (q *queryWords) add(query string) {
	if _, seen := q.queries.Load(query); seen || q.count.Load() >= queriesMax {
		return
	}
	for _, word := range sqllex.Words(query) {
		q.words.Store(word, true)
	}
	q.queries.Store(query, true)
	q.count.Add(1)
}

func (q *queryWords) has(word string) bool {
	_, has := q.words.Load(word)
	return has
}

// notingRows notes the queries of an entity's function, and whether one has found a row.
type notingRows struct {
	model.SQL
	words *queryWords
	found bool
}

func (n *notingRows) QueryRow(ctx context.Context, query string, args ...any) Row {
	n.words.add(query)
	return notedRow{n.SQL.QueryRow(ctx, query, args...), n}
}

func (n *notingRows) Query(ctx context.Context, query string, args ...any) (Rows, error) {
	n.words.add(query)
	rows, err := n.SQL.Query(ctx, query, args...)
	if err != nil {
		return rows, err
	}
	return notedRows{rows, n}, nil
}

func (n *notingRows) note(err error) error {
	n.found = n.found || err == nil
	return err
}

type notedRow struct {
	Row
	by *notingRows
}

func (r notedRow) Scan(to ...any) error { return r.by.note(r.Row.Scan(to...)) }

type notedRows struct {
	Rows
	by *notingRows
}

func (r notedRows) Scan(to ...any) error { return r.by.note(r.Rows.Scan(to...)) }
