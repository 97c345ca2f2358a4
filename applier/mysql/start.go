package mysql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/waltz-log/waltz/applier/internal/tables"
	"github.com/waltz-log/waltz/applier/mysql/internal/multi"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

const (
	// beginRead also ends the snapshot of a connection that was passed on.
	beginRead = "START TRANSACTION READ ONLY"

	// readState is the first query of a snapshot. It also looks up the idempotency key. The server plans it
	// each time, and a join costs less than a subquery.
	readState = "SELECT high_water_mark, stamp, open_letters, epoch, transaction_id FROM waltz_high_water_marks m\n" +
		"LEFT JOIN waltz_keys k ON k.number = m.number AND business_key = ? WHERE " + tables.IsRow

	beginWithState = beginRead + multi.Separator + readState
)

// start is the beginning of a snapshot that was not sent yet. At REPEATABLE READ, the first query decides
// which state the others see. Here it reads the mark.
type start struct {
	args   []driver.NamedValue // of readState
	accept func(txcontext.State) error
}

// sendAlone begins the snapshot without a query of the reader.
func (st *start) sendAlone(c *conn) error {
	query := beginWithState
	if !c.link.multi {
		query = readState
		if err := c.begin(c.ctx, beginRead); err != nil {
			return err
		}
	}

	c.open = true
	return c.cause(c.Raw(func(any) error {
		rows, err := c.link.driverConn.QueryContext(c.endless, query, st.args)
		if err != nil {
			return err
		}
		return errors.Join(st.receive(rows), rows.Close())
	}))
}

// receive reads the result of readState.
func (st *start) receive(rows driver.Rows) error {
	var row [5]driver.Value
	if err := rows.Next(row[:]); errors.Is(err, io.EOF) {
		return sql.ErrNoRows
	} else if err != nil {
		return err
	}

	var n [len(row)]int64
	for i, value := range row {
		var err error
		if n[i], err = int64Of(value); err != nil {
			return fmt.Errorf("read the high-water mark: %w", err)
		}
	}
	return st.accept(txcontext.State{Mark: waltz.ID(n[0]), Stamp: waltz.Stamp(max(n[1], 0)), Open: int(n[2]), Epoch: n[3], Done: waltz.ID(n[4])})
}

// int64Of returns the number in a column, or waltz.None for NULL.
func int64Of(value driver.Value) (int64, error) {
	if value == nil {
		return int64(waltz.None), nil
	}
	if text, is := value.([]byte); is {
		return strconv.ParseInt(string(text), 10, 64)
	}
	if n, is := integer(value); is {
		return n, nil
	}
	return 0, fmt.Errorf("a column is a %T", value)
}

// errNotBegun keeps database/sql from preparing a query that would run outside of the snapshot.
var errNotBegun = errors.New("the query can't begin its snapshot")

// startingQuery sends the start of a snapshot in one text with a query.
type startingQuery struct {
	start *start
	next  driver.QueryerContext
}

// QueryContext implements driver.QueryerContext.
func (j startingQuery) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	rows, err := j.next.QueryContext(ctx, beginWithState+multi.Separator+query, slices.Concat(j.start.args, args))
	if errors.Is(err, driver.ErrSkip) {
		return nil, errNotBegun
	}
	if err != nil {
		return nil, err
	}

	err = j.start.receive(rows)
	if err == nil {
		err = rows.(driver.RowsNextResultSet).NextResultSet()
	}
	if err != nil && !errors.Is(err, io.EOF) { // a statement without a result has no rows
		_ = rows.Close() // the error that matters is err
		return nil, err
	}
	return rows, nil
}
