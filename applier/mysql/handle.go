package mysql

import (
	"context"
	"database/sql"

	"github.com/waltz-log/waltz/applier/internal/guard"
	"github.com/waltz-log/waltz/applier/internal/merge"
	"github.com/waltz-log/waltz/applier/mysql/internal/multi"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

var _, _ guard.DBTX = (*Tx)(nil), (*Snapshot)(nil)

// Tx is the SQL transaction in which handlers write. The applier begins and commits
// it. It has the methods of database/sql that code generators and mappers expect,
// such as sqlc's DBTX. To write many rows, use [Insert], [Upsert], [Update] and
// [Delete].
//
// Use a Tx only in the goroutine of the handler, and only until the handler returns.
// Close the rows of a query before the next call. After an error, every further call
// fails. Each text must be one SELECT, INSERT, UPDATE, DELETE, REPLACE, WITH or
// VALUES.
type Tx struct {
	h *guard.Handle
	c *conn
	facts
	texts   *multi.Cache
	inserts *merge.Cache // may be nil
}

func (d *database) tx(ctx context.Context, c *conn, told func()) *Tx {
	h := d.handle(ctx, c.Conn, told)
	h.Flush = c.flush
	return &Tx{h: h, c: c, facts: c.facts, texts: &d.texts, inserts: d.inserts}
}

// ExecContext executes a statement. It usually queues the statement, and does not wait for the answer
// until the handler reads its result or makes a query. If the statement fails, a later call returns the
// error, or the applier gets it, and nothing is committed. Before a transaction counts as failed, it is
// applied once more with statements that wait, so that its handler sees its error. The arguments may be
// changed after the call.
//
// RowsAffected is the number of rows that the statement has found, even if they already had the new
// values. For an INSERT ... ON DUPLICATE KEY UPDATE, an inserted row counts as 1 and a changed row as 2.
func (t *Tx) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	if t.c.pipe.on {
		if s, single := t.texts.Parse(query); single {
			if t.inserts != nil {
				s.Insert = t.inserts.Find(sqldialect.MySQL, query)
			}
			return t.send(ctx, s, args)
		}
	}
	return t.h.ExecContext(ctx, query, args...)
}

// QueryContext executes a query. It sees everything that the transaction has written.
func (t *Tx) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	return t.h.QueryContext(ctx, query, args...)
}

// QueryRowContext executes a query for one row. Scan returns its error. The
// transaction goes on after sql.ErrNoRows.
func (t *Tx) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	return t.h.QueryRowContext(ctx, query, args...)
}

// PrepareContext prepares a statement. It can be used until the handler returns. It
// is much slower than ExecContext, because all later statements of the batch wait for their answers.
func (t *Tx) PrepareContext(ctx context.Context, query string) (*sql.Stmt, error) {
	t.c.pipe.on = false // its executions would overtake queued statements
	return t.h.PrepareContext(ctx, query)
}

// Snapshot reads one consistent state of the view. Use it only in one goroutine, and
// only until the function that got it returns. It has the same methods as [Tx].
type Snapshot struct {
	h      *guard.Handle
	server server

	c     *conn // nil until a lazy snapshot has its connection
	texts *multi.Cache
	start *start // nil once the snapshot has begun
}

// begin sends the start of the snapshot, if no query has taken it along.
func (s *Snapshot) begin() error {
	first := s.start
	if first == nil {
		return nil
	}
	s.start = nil
	return first.sendAlone(s.c)
}

// beginWith lets a query take the start of the snapshot along, if both can share a text.
func (s *Snapshot) beginWith(query string, args []any) {
	if s.h.Connected() != nil || s.start == nil || !s.c.link.multi {
		return
	}
	if parsed, single := s.texts.Parse(query); single && parsed.Placeholders == len(args) {
		s.c.open = true
		s.c.link.start = s.start
		s.start = nil
	}
}

// ExecContext executes a statement. The server refuses it if it writes.
func (s *Snapshot) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	return s.h.ExecContext(ctx, query, args...)
}

// QueryContext executes a query.
func (s *Snapshot) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	s.beginWith(query, args)
	return s.h.QueryContext(ctx, query, args...)
}

// QueryRowContext executes a query for one row. Scan returns its error.
func (s *Snapshot) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	s.beginWith(query, args)
	return s.h.QueryRowContext(ctx, query, args...)
}

// PrepareContext prepares a statement. It can be used as long as the snapshot.
func (s *Snapshot) PrepareContext(ctx context.Context, query string) (*sql.Stmt, error) {
	return s.h.PrepareContext(ctx, query)
}

// handle returns the handle for a handler or reader.
func (d *database) handle(ctx context.Context, c *sql.Conn, told func()) *guard.Handle {
	verb := func(query string) error {
		if err := d.CheckWrite(query); err != nil {
			return err
		}
		return guard.Verb(sqldialect.MySQL, query)
	}
	return guard.NewHandle(ctx, c, &guard.Guard{Watcher: guard.WatcherOf(ctx), Text: verb, Told: told, One: true, Watched: true})
}
