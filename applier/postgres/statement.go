package postgres

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/internal/sql/pgdial"
	"github.com/waltz-log/waltz/internal/sql/schemaguard"
)

// statementsMax limits the prepared statements of a connection. It also limits the
// descriptions that are kept for poolers.
const statementsMax = pgdial.StatementsMax

// statements is what a connection remembers of the statements that it has run with one search path.
type statements struct {
	// described has the server's descriptions, by text. Without a pooler, these statements stay prepared.
	described map[string]*pgconn.StatementDescription
	catalog   schemaguard.Catalog
}

func (d *database) session(conn *pgx.Conn) *session {
	data := conn.PgConn().CustomData()
	known, is := data[d.statementsKey].(*statements)
	if !is {
		known = &statements{described: map[string]*pgconn.StatementDescription{}}
		data[d.statementsKey] = known
	}

	s := &session{d: d, conn: conn, statements: known, ready: known.described}
	if d.pooled { // statements are prepared for one SQL transaction
		s.ready = map[string]*pgconn.StatementDescription{}
	}
	return s
}

// statement returns a prepared statement, and prepares it if necessary. That costs a
// round trip, because the server has to say which types the arguments have.
func (s *session) statement(ctx context.Context, sql string) (*pgconn.StatementDescription, error) {
	if sd := s.ready[sql]; sd != nil {
		return sd, nil
	}
	if known := s.described[sql]; known != nil {
		return s.prepareKnown(ctx, sql, known)
	}
	if err := s.sync(); err != nil {
		return nil, err
	}
	if len(s.ready) >= statementsMax {
		if err := s.evict(ctx); err != nil {
			return nil, err
		}
	}
	sd, err := s.conn.PgConn().Prepare(ctx, s.d.statementName(), sql, nil)
	if err != nil {
		return nil, s.trouble(err)
	}
	if len(s.described) >= statementsMax { // only behind a pooler
		clear(s.described)
	}
	s.ready[sql] = sd
	s.described[sql] = sd
	return sd, nil
}

// prepareKnown prepares a statement whose description is known, without waiting for the
// answer. It names the types for which the arguments are encoded. The statement's checks
// notice if the type of a column has changed in the meantime.
func (s *session) prepareKnown(ctx context.Context, sql string, known *pgconn.StatementDescription) (*pgconn.StatementDescription, error) {
	if err := s.open(ctx); err != nil {
		return nil, err
	}
	sd := *known
	sd.Name = s.d.statementName()
	s.pipe.SendPrepare(sd.Name, sql, sd.ParamOIDs)
	s.ready[sql] = &sd
	return &sd, s.push(sent{}, len(sql))
}

// statementName returns a name that is used only once, because other clients of a
// pooler use the same process of the server.
func (d *database) statementName() string {
	return fmt.Sprintf("waltz_%s_%d", d.id, d.names.Add(1))
}

// evict closes one prepared statement to make room. It does not matter which one: a
// program with so many different texts writes values into them, and hardly uses a text
// again.
func (s *session) evict(ctx context.Context) error {
	for sql, sd := range s.ready {
		delete(s.ready, sql)
		return s.trouble(s.conn.PgConn().Deallocate(ctx, sd.Name))
	}
	return nil
}

// closeStatements closes the statements that were prepared for this SQL transaction behind a
// pooler. It must run before the transaction ends, because after that another process
// of the server may answer.
func (s *session) closeStatements(ctx context.Context) error {
	if !s.d.pooled || len(s.ready) == 0 {
		return nil
	}
	if err := s.open(ctx); err != nil {
		return err
	}
	for _, sd := range s.ready {
		s.pipe.SendDeallocate(sd.Name)
		s.sent = append(s.sent, sent{})
	}
	clear(s.ready)
	return s.sync()
}
