package pgcopy

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/internal/capture"
)

// Chunk describes the rows that one call of [Table.Chunk] has read.
type Chunk struct {
	Rows   int
	Bytes  int
	Cursor []string // the key of the last row, or nil if there is none
	Last   bool     // no rows follow
}

// Limits say where a chunk ends.
type Limits struct{ Rows, Bytes int }

// Limits of the number of rows in a chunk.
const (
	rowsFirst  = 64
	rowsGrowth = 16
)

// Next returns the limits for a chunk of about some bytes. The zero Chunk stands before the first one.
func (c Chunk) Next(bytes int) Limits {
	rows := rowsFirst
	if c.Rows > 0 {
		rows = min(c.Rows*rowsGrowth, 1+bytes/(1+c.Bytes/c.Rows))
	}
	return Limits{Rows: rows, Bytes: 2 * bytes}
}

// errFull ends a COPY whose rows are wider than expected.
var errFull = errors.New("the chunk is full")

// Chunk calls each for the next rows after a key, or for the first ones. The cells are valid only during that call.
// If the table is locked, it soon fails: see [Locked].
//
// The connection is closed afterwards if the limit of bytes has ended the chunk. Close it after an error, too.
func (t *Table) Chunk(ctx context.Context, conn *pgconn.PgConn, after []string, limits Limits, each func([]capture.Cell) error) (Chunk, error) {
	// If this process or its network stops, the source releases the lock by itself.
	begin := "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL lock_timeout = '50ms'; SET LOCAL synchronous_commit = local; " +
		"SET LOCAL idle_in_transaction_session_timeout = '20s'; SET LOCAL tcp_user_timeout = '20s'; " +
		"SET LOCAL jit = off; SET LOCAL enable_sort = off; " + t.searchPath()
	if err := conn.Exec(ctx, begin).Close(); err != nil {
		return Chunk{}, err
	}
	where, err := t.filter(ctx, conn)
	if err != nil {
		return Chunk{}, err
	}
	// The lock comes before the snapshot. To an older snapshot, a table that ALTER TABLE has rewritten is empty.
	if err := conn.Exec(ctx, fmt.Sprintf("SELECT FROM %s WHERE %s LIMIT 0", t.name, where)).Close(); err != nil {
		return Chunk{}, err
	}
	if after != nil {
		where += " AND " + t.compare(">", after)
	}
	query := fmt.Sprintf("COPY (SELECT %s FROM %s WHERE %s ORDER BY %s LIMIT %d) TO STDOUT",
		list(t.Columns), t.name, where, list(t.Columns[:t.Keys]), limits.Rows)

	rows := rowWriter{table: t, limits: limits, each: each, cells: make([]capture.Cell, len(t.Columns))}
	_, err = conn.CopyTo(ctx, &rows, query)
	if errors.Is(err, errFull) {
		return rows.result(), nil
	}
	if err != nil {
		return Chunk{}, err
	}
	rows.chunk.Last = rows.chunk.Rows < limits.Rows
	// Reading writes WAL, such as for hint bits. With an ID, the transaction flushes that when it commits.
	return rows.result(), conn.Exec(ctx, requestFlush+"; COMMIT").Close()
}

// rowWriter decodes COPY's text format. The server sends each row as one message, which is one call of Write.
type rowWriter struct {
	table  *Table
	limits Limits
	each   func([]capture.Cell) error

	chunk     Chunk
	cells     []capture.Cell
	unescaped []byte
	key       [][]byte // of the last row
}

func (w *rowWriter) Write(line []byte) (int, error) {
	if w.chunk.Bytes >= w.limits.Bytes {
		return 0, errFull
	}
	if !w.split(bytes.TrimSuffix(line, []byte{'\n'})) {
		return 0, errors.New("COPY has sent a row with other columns than it was asked for")
	}
	if w.key == nil {
		w.key = make([][]byte, w.table.Keys)
	}
	for i := range w.key {
		w.key[i] = append(w.key[i][:0], w.cells[i].Value...)
	}
	w.chunk.Rows++
	w.chunk.Bytes += len(line)
	return len(line), w.each(w.cells)
}

// split fills the cells, and reports whether the line has a field for each.
func (w *rowWriter) split(line []byte) bool {
	escapes := bytes.IndexByte(line, '\\') >= 0
	w.unescaped = w.unescaped[:0]
	more := true
	for i := range w.cells {
		if !more {
			return false
		}
		field := line
		end := bytes.IndexByte(line, '\t')
		if more = end >= 0; more {
			field = line[:end]
			line = line[end+1:]
		}
		if escapes {
			field = w.unescape(field)
		}
		w.cells[i] = capture.Cell{Column: w.table.Columns[i].Number, Value: field}
	}
	return !more
}

func (w *rowWriter) unescape(field []byte) []byte {
	if string(field) == `\N` {
		return nil
	}
	start := len(w.unescaped)
	for {
		i := bytes.IndexByte(field, '\\')
		if i < 0 || i == len(field)-1 {
			break
		}
		c := field[i+1]
		if control := bytes.IndexByte([]byte("bfnrtv"), c); control >= 0 {
			c = "\b\f\n\r\t\v"[control]
		}
		w.unescaped = append(w.unescaped, field[:i]...)
		w.unescaped = append(w.unescaped, c)
		field = field[i+2:]
	}
	if len(w.unescaped) == start {
		return field
	}
	w.unescaped = append(w.unescaped, field...)
	return w.unescaped[start:]
}

func (w *rowWriter) result() Chunk {
	for _, value := range w.key {
		w.chunk.Cursor = append(w.chunk.Cursor, string(value))
	}
	return w.chunk
}
