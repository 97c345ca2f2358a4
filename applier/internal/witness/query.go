package witness

import (
	"bytes"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/waltz"
)

// Query is a query of a decision. It shares no memory with the program.
type Query struct {
	Text string
	args []any
}

// NewQuery returns false if the arguments can't be copied.
func NewQuery(text string, args []any) (Query, bool) {
	q := Query{Text: text, args: make([]any, len(args))}
	for i, arg := range args {
		var copied bool
		if q.args[i], copied = copyOf(arg); !copied {
			return q, false
		}
	}
	return q, true
}

func copyOf(arg any) (_ any, copied bool) {
	value, err := driver.DefaultParameterConverter.ConvertValue(arg)
	if data, is := value.([]byte); is {
		return bytes.Clone(data), true
	}
	if err == nil {
		return value, true
	}

	list := reflect.ValueOf(arg) // such as the array of PostgreSQL's = ANY ($1)
	if list.Kind() != reflect.Slice || list.Type().Elem().Kind() > reflect.Float64 && list.Type().Elem().Kind() != reflect.String {
		return nil, false
	}
	return reflect.AppendSlice(reflect.MakeSlice(list.Type(), 0, list.Len()), list).Interface(), true
}

func (q Query) equal(other Query) bool {
	return q.Text == other.Text && reflect.DeepEqual(q.args, other.args)
}

// volatile finds the functions whose results change by themselves.
var volatile = regexp.MustCompile(`(?i)\b(now|current_(date|time|timestamp)|local(time|timestamp)|(clock|statement|transaction|unix|utc)_timestamp|` +
	`utc_(date|time)|curdate|curtime|sysdate|unixepoch|random|rand)\b`)

// result is what a query has returned.
type result struct {
	digest  uint64 // does not depend on the order of the rows
	isEmpty bool
	// locks are those of the decision whose ID is a value of the result. So the decision may have derived them from it.
	locks []waltz.LockID
}

// rowsMax limits the result of a query that is checked.
const rowsMax = 1000

var errTooManyRows = errors.New("the result is too large")

func (q Query) run(ctx context.Context, tx *sql.Tx, locks []waltz.LockID) (result, error) {
	r := result{isEmpty: true}
	rows, err := tx.QueryContext(ctx, q.Text, q.args...)
	if err != nil {
		return r, err
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err != nil {
		return r, err
	}

	values, into := make([]sql.NullString, len(columns)), make([]any, len(columns))
	for i := range into {
		into[i] = &values[i]
	}
	found := make([]bool, len(locks))
	for n := 0; rows.Next(); n++ {
		if n == rowsMax {
			return r, errTooManyRows
		}
		if err := rows.Scan(into...); err != nil {
			return r, err
		}
		r.isEmpty = false
		r.digest += xxh3.HashString(fmt.Sprintf("%#v", values))
		for i, lock := range locks {
			found[i] = found[i] || slices.ContainsFunc(values, func(v sql.NullString) bool { return isIDOf(lock, v.String) })
		}
	}

	for i, lock := range locks {
		if found[i] {
			r.locks = append(r.locks, lock)
		}
	}
	return r, rows.Err()
}

func isIDOf(lock waltz.LockID, value string) bool {
	return value == strconv.FormatInt(int64(lock.ID), 10) || lock.Name.Text(value) == lock
}
