package viewstate

import (
	"context"
	"crypto/rand"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
)

// CopiesTable has copies of the transactions that a service reads at its start. It is optional.
const CopiesTable = "waltz_service_copies"

// Copies returns the copies of a partition, by the IDs of their rows. There are none if the user can't read the table.
func (s Store) Copies(ctx context.Context, service string, p txn.Partition) (map[string]string, error) {
	return ifReadable(ctx, sqlcatalog.On(s.conn, s.dialect), CopiesTable, func(ctx context.Context) (map[string]string, error) {
		const query = `SELECT id, content FROM waltz_service_copies WHERE service = ? AND {partition} = ?`
		all := map[string]string{}
		var id, content string
		err := s.each(ctx, CopiesTable, query, []any{service, int64(p)}, []any{&id, &content}, func() { all[id] = content })
		return all, err
	})
}

// AddCopy stores a copy. Its row has a random ID, so it conflicts with no other instance, and with no dump that is being loaded.
func (s Store) AddCopy(ctx context.Context, service string, p txn.Partition, content string) error {
	const insert = `INSERT INTO waltz_service_copies (service, {partition}, id, content) VALUES (?, ?, ?, ?)`
	return s.exec(ctx, CopiesTable, insert, service, int64(p), rand.Text(), content)
}

// DeleteCopy deletes one row of [Store.Copies].
func (s Store) DeleteCopy(ctx context.Context, service string, p txn.Partition, id string) error {
	return s.exec(ctx, CopiesTable, `DELETE FROM waltz_service_copies WHERE service = ? AND {partition} = ? AND id = ?`, service, int64(p), id)
}
