package readtx

import (
	"cmp"
	"context"
	"database/sql"
	"sync"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// serial is a transaction of SQLite or MySQL. Their drivers take one statement at a time.
type serial struct {
	*sql.Tx
	pool *Pool
}

func (t serial) Close(context.Context) { _ = t.Rollback() } // it has only read

func (t serial) Run(ctx context.Context, all ...Statement) error {
	for _, s := range all {
		rows, err := t.query(ctx, s)
		if err != nil {
			return err
		}
		if s.Read != nil {
			err = s.Read(rows)
		}
		if err := cmp.Or(err, rows.Err(), rows.Close()); err != nil { //nolint:sqlclosecheck // before the next statement
			return err
		}
	}
	return nil
}

func (t serial) query(ctx context.Context, s Statement) (*sql.Rows, error) {
	if s.Quick && t.pool.Dialect == sqldialect.SQLite {
		if prepared := t.pool.statements.get(s.SQL); prepared != nil {
			ctx = context.WithoutCancel(ctx)                                 // or the driver starts a goroutine
			return t.StmtContext(ctx, prepared).QueryContext(ctx, s.Args...) //nolint:sqlclosecheck // the transaction closes it
		}
	}
	return t.QueryContext(ctx, s.SQL, s.Args...)
}

// statements has the prepared statements of a pool. Preparing one takes a connection, for which a
// transaction must not wait. So a missing statement is prepared before the next transaction.
type statements struct {
	preparing sync.Mutex // it is taken before mu

	mu       sync.Mutex
	prepared map[string]*sql.Stmt
	wanted   string
}

func (s *statements) get(query string) *sql.Stmt {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.prepared[query] == nil {
		s.wanted = query
	}
	return s.prepared[query]
}

func (s *statements) prepareWanted(ctx context.Context, db *sql.DB) {
	if !s.preparing.TryLock() {
		return
	}
	defer s.preparing.Unlock()
	s.mu.Lock()
	query := s.wanted
	s.wanted = ""
	known := s.prepared[query] != nil
	s.mu.Unlock()
	if query == "" || known {
		return
	}
	fresh, err := db.PrepareContext(ctx, query) //nolint:sqlclosecheck // the cache keeps it
	if err != nil {                             // the unprepared statement reports it
		return
	}
	s.mu.Lock()
	var old map[string]*sql.Stmt
	if s.prepared == nil || len(s.prepared) >= preparedMax {
		old = s.prepared
		s.prepared = map[string]*sql.Stmt{}
	}
	s.prepared[query] = fresh
	s.mu.Unlock()
	for _, statement := range old {
		statement.Close() // transactions that have it can still use it
	}
}
