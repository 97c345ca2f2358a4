package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/applier/mysql/internal/multi"
)

const (
	// pieceBytes limits the statements that wait for their round trip (I9).
	pieceBytes = 256 << 10
	// pieceStatements limits their number, because MySQL frees the memory of a statement only when its text ends.
	pieceStatements = 128
	// stagedStatements is the length of a piece if a hook watches the stages, so that some lie between pieces.
	stagedStatements = 4
	// silenceMax is after how long a statement is sent at once. The server ends an SQL transaction that seems idle.
	silenceMax = 100 * time.Millisecond
)

// pipeline is the state of a connection whose statements don't wait for their answers.
type pipeline struct {
	on     bool // further statements may be queued
	staged bool
	piece  multi.Piece
	sentAt time.Time
	failed error // of a piece
}

// queue adds a statement to the piece. It returns no answer if the statement must be executed alone.
func (c *conn) queue(s multi.Statement, args []any) (*multi.Answer, error) {
	if !c.pipe.on || s.Placeholders != len(args) {
		return nil, nil
	}
	values, valid := multi.Convert(c.link, args)
	if !valid { // database/sql explains it
		return nil, nil
	}

	size := multi.Size(s.Text, values)
	most := min(pieceBytes, c.facts.statementMax())
	if size > most {
		return nil, nil
	}

	piece := &c.pipe.piece
	full := piece.Size()+size > most || piece.Len() >= pieceStatements || c.pipe.staged && piece.Len() >= stagedStatements
	if full {
		if err := c.flush(); err != nil {
			return nil, err
		}
	}

	answer := piece.Add(s, values)
	if time.Since(c.pipe.sentAt) > silenceMax {
		return answer, c.flush()
	}
	return answer, nil
}

// flush executes the queued statements in one round trip.
func (c *conn) flush() error {
	if c.pipe.piece.Len() == 0 {
		return nil
	}

	err := c.Raw(func(any) error { return c.pipe.piece.Send(c.endless, c.link.driverConn) })
	c.pipe.sentAt = time.Now()
	c.pipe.failed = c.cause(withSetting(err))
	return c.pipe.failed
}

// send queues one of the package's own statements, or else executes it.
func (c *conn) send(ctx context.Context, query string, args ...any) (*multi.Answer, error) {
	answer, err := c.queue(multi.Statement{Text: query, Placeholders: len(args)}, args)
	if answer != nil || err != nil {
		return answer, err
	}

	rows, err := c.exec(ctx, query, args...)
	return &multi.Answer{Known: true, Rows: rows}, err
}

// send queues a handler's statement, or else executes it.
func (t *Tx) send(ctx context.Context, s multi.Statement, args []any) (sql.Result, error) {
	hasOwnDeadline := ctx.Done() != t.c.ctx.Done()
	if hasOwnDeadline {
		return t.h.ExecContext(ctx, s.Text, args...)
	}
	if err := t.h.Admit(ctx, s.Text); err != nil {
		return nil, err
	}

	answer, err := t.c.queue(s, args)
	if err != nil {
		return nil, t.h.Fail(err)
	}
	if answer == nil {
		return t.h.ExecContext(ctx, s.Text, args...)
	}
	t.h.Told()
	return result{answer, t}, nil
}

// result is the sql.Result of a queued statement. Reading it sends the statement.
type result struct {
	answer *multi.Answer
	tx     *Tx
}

func (r result) wait() error {
	if !r.answer.Known {
		if err := r.tx.h.Wait(); err != nil {
			return err
		}
	}
	if r.answer.Err == nil && r.answer.Merged != nil { // the step is done again, with single statements
		r.tx.c.pipe.failed = r.answer.Merged.Refuse()
		return r.tx.h.Fail(r.tx.c.pipe.failed)
	}
	return r.answer.Err
}

// RowsAffected implements sql.Result.
func (r result) RowsAffected() (int64, error) {
	err := r.wait()
	return r.answer.Rows, err
}

// LastInsertId implements sql.Result.
func (r result) LastInsertId() (int64, error) {
	err := r.wait()
	return r.answer.ID, err
}

// errNoPipeline means that multi-statement texts don't reach the server as they are.
var errNoPipeline = errors.New("a text with several statements is refused or split, probably by a proxy")

// probePipeline checks that each statement of a text gets its answer, and that none runs after an error.
// Otherwise a COMMIT could follow a statement that has failed.
func probePipeline(ctx context.Context, l *link) error {
	var piece multi.Piece
	piece.Add(multi.Statement{Text: "DO ';'"}, nil)
	piece.Add(multi.Statement{Text: "DO 1"}, nil)
	if err := piece.Send(ctx, l.driverConn); err != nil {
		return fmt.Errorf("%w: %w", errNoPipeline, err)
	}

	piece.Add(multi.Statement{Text: "DO (SELECT waltz_probe)"}, nil)
	piece.Add(multi.Statement{Text: "SET time_zone = '+01:00'"}, nil)
	if err := piece.Send(ctx, l.driverConn); !hasNumber(err, []uint16{unknownColumn}) {
		return errors.Join(errNoPipeline, err)
	}

	got, err := ask(ctx, l, "SELECT @@time_zone")
	if err != nil || got[0] != "+00:00" {
		return errors.Join(errNoPipeline, err)
	}
	return nil
}

const unknownColumn = 1054
