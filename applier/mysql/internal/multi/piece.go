package multi

import (
	"bytes"
	"context"
	"database/sql/driver"
	"encoding/json"
	"fmt"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/waltz-log/waltz/applier/internal/merge"
)

// Piece collects statements for one round trip. Its zero value is empty.
type Piece struct {
	text    []byte
	args    []driver.NamedValue
	answers []*Answer
	size    int

	last   *merge.Insert // of the last statement, or nil
	run    int           // how many consecutive calls have had it
	lastAt int           // where the last statement begins in text
}

// Answer is the result of a statement in a piece. Its other fields are valid once Known is set.
type Answer struct {
	Known    bool
	Rows, ID int64
	Merged   *merge.Insert // if it is not nil, the statement was merged with others, and has no result of its own
	Err      error         // of any statement in the piece: the driver does not say which one has failed
}

// Convert turns arguments into values of the driver, and copies those that the caller may change. It
// returns false if the driver refuses one, or can't write it into a text.
func Convert(conn driver.NamedValueChecker, args []any) ([]driver.NamedValue, bool) {
	values := make([]driver.NamedValue, len(args))
	for i, arg := range args {
		values[i].Value = arg
		if conn.CheckNamedValue(&values[i]) != nil {
			return nil, false
		}

		switch v := values[i].Value.(type) {
		case []byte:
			values[i].Value = bytes.Clone(v)
		case json.RawMessage:
			values[i].Value = json.RawMessage(bytes.Clone(v))
		case time.Time:
			if year := v.UTC().Year(); year < 1 || year > 9999 {
				return nil, false
			}
		case nil, bool, int64, uint64, float64, string:
		default:
			return nil, false
		}
	}
	return values, true
}

// literalMax is the most bytes of a number or a time, or of the quotes and the prefix around a text.
const literalMax = 32

// Size returns the most bytes that a statement takes in a piece. Escaping may double a value.
func Size(text string, args []driver.NamedValue) int {
	size := len(Separator) + len(text) + literalMax*len(args)
	for _, arg := range args {
		switch v := arg.Value.(type) {
		case string:
			size += 2 * len(v)
		case []byte:
			size += 2 * len(v)
		case json.RawMessage:
			size += 2 * len(v)
		}
	}
	return size
}

// Len returns the number of statements.
func (p *Piece) Len() int { return len(p.answers) }

// Size returns the sum of the statements' [Size].
func (p *Piece) Size() int { return p.size }

// Add appends a statement, which must have a placeholder for each argument.
func (p *Piece) Add(s Statement, args []driver.NamedValue) *Answer {
	if s.Insert != p.last {
		p.last, p.run = s.Insert, 0
	}
	if p.run++; p.last != nil && p.run > 2 {
		p.mergeLast()
	}

	p.lastAt = len(p.text)
	if p.Len() > 0 {
		p.text = append(p.text, Separator...)
	}
	if p.last != nil {
		s.Text = p.last.Text
	}
	p.text = append(p.text, s.Text...)
	p.args = append(p.args, args...)
	p.size += Size(s.Text, args)

	answer := new(Answer)
	p.answers = append(p.answers, answer)
	return answer
}

// mergeLast makes the last statement a further row of the one before it. The final statement of a run stays single, so
// its result, LAST_INSERT_ID() and ROW_COUNT() are those of one row.
func (p *Piece) mergeLast() {
	p.text = append(p.text[:p.lastAt-len(p.last.Tail)], ',')
	p.text = append(append(p.text, p.last.Row...), p.last.Tail...)

	n := p.Len() - 1
	p.answers[n-1].Merged, p.answers[n].Merged = p.last, p.last
	p.answers = p.answers[:n]
}

// Send executes the statements, and empties the piece. The server executes none after the first error.
func (p *Piece) Send(ctx context.Context, conn driver.ExecerContext) error {
	rows, ids, err := p.exec(ctx, conn)
	for i, answer := range p.answers {
		*answer = Answer{Known: true, Merged: answer.Merged, Err: err}
		if err == nil {
			answer.Rows = rows[i]
			answer.ID = ids[i]
		}
	}

	*p = Piece{text: p.text[:0], args: p.args[:0], answers: p.answers[:0]}
	return err
}

func (p *Piece) exec(ctx context.Context, conn driver.ExecerContext) (rows, ids []int64, err error) {
	result, err := conn.ExecContext(ctx, string(p.text), p.args)
	if err != nil {
		return nil, nil, err
	}

	all := result.(mysql.Result)
	rows = all.AllRowsAffected()
	if len(rows) != p.Len() {
		return nil, nil, fmt.Errorf("%w: %d statements had %d answers", mysql.ErrPktSync, p.Len(), len(rows))
	}
	return rows, all.AllLastInsertIds(), nil
}
