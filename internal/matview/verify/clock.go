package verify

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Querier is a connection or a transaction.
type Querier interface {
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// Clock returns the time in the table of a clock.
func Clock(ctx context.Context, db Querier, d sqldialect.Dialect, table string) (time.Time, error) {
	column := d.Quote("now")
	if d == sqldialect.SQLite { // it has strings, in several forms
		column = "strftime('%Y-%m-%dT%H:%M:%fZ', " + column + ")"
	}
	var text string
	if err := db.QueryRowContext(ctx, "SELECT "+column+" FROM "+d.Quote(table)).Scan(&text); err != nil {
		return time.Time{}, fmt.Errorf("read the clock: %w", err)
	}
	return time.Parse(time.RFC3339Nano, text)
}

// setClock makes the time of the view's clock the present of its SELECT.
func (c *checker) setClock(ctx context.Context) error {
	if c.Clock == "" {
		return nil
	}
	now, err := Clock(ctx, c.tx, c.dialect, c.Clock)
	if err != nil {
		return err
	}
	var setup string
	setup, c.Select = At(c.dialect, c.Select, now)
	if setup != "" {
		_, err = c.tx.ExecContext(ctx, setup)
	}
	return err
}

// At returns a query that has the result which another one would have at some time. Except on PostgreSQL, the session
// must have the time zone UTC. On MySQL, the statement setup sets its clock; elsewhere setup is "".
func At(d sqldialect.Dialect, query string, now time.Time) (setup, clocked string) {
	ts := lex(d, query)
	text := now.UTC().Format("'2006-01-02 15:04:05.000000'")
	switch d {
	case sqldialect.PostgreSQL:
		ts = postgresAt(ts, now.UTC().Format("CAST('2006-01-02 15:04:05.000000+00' AS timestamptz)"))
	case sqldialect.SQLite:
		sqliteAt(ts, text, false)
	default:
		setup = fmt.Sprintf("SET timestamp = %d.%06d", now.Unix(), now.Nanosecond()/1000)
		mysqlAt(ts)
	}
	return setup, ts.String()
}

var (
	// postgresWords are the keywords for the present, with their types. A precision may follow.
	postgresWords = map[string]string{
		"current_timestamp": "timestamptz", "localtimestamp": "timestamp", "current_date": "date",
		"current_time": "timetz", "localtime": "time",
	}
	postgresFunctions = strings.Fields("now transaction_timestamp statement_timestamp clock_timestamp")
)

func postgresAt(ts tokens, now string) tokens {
	var out tokens
	for i := 0; i < len(ts); i++ {
		t := ts[i]
		t.inner = postgresAt(t.inner, now)
		called := ts.is(i+1, "(")
		switch typ := postgresWords[ts.word(i)]; {
		case ts.word(i) == "pg_catalog" && ts.is(i+1, "."):
			ts[i+2].before = " "
			ts[i+1] = raw("")
			continue
		case called && ts.is(i, postgresFunctions...):
			t = raw("CAST(" + now + " AS timestamptz)")
			i++
		case typ != "" && ts.is(i, ts.word(i)):
			if called {
				typ += ts[i+1].String()
				i++
			}
			t = raw("CAST(" + now + " AS " + typ + ")")
		case called && ts.is(i, "age") && !ts[i+1].inner.has(","):
			ts[i+1].inner = append(tokens{raw("CAST(" + now + " AS date), ")}, ts[i+1].inner...)
		}
		out = append(out, t)
	}
	return out
}

// sqliteFunctions have the index of their time among their arguments. It may be omitted.
var sqliteFunctions = map[string]int{"date": 0, "time": 0, "datetime": 0, "julianday": 0, "unixepoch": 0, "strftime": 1, "timediff": 0}

var sqliteWords = map[string]string{"current_timestamp": "datetime", "current_date": "date", "current_time": "time"}

// sqliteAt replaces the present. timed says that the tokens are in the arguments of a date function.
func sqliteAt(ts tokens, now string, timed bool) {
	for i, t := range ts {
		index, isTimed := sqliteFunctions[ts.word(i-1)]
		isTimed = isTimed && t.text == "("
		sqliteAt(t.inner, now, timed || isTimed)
		switch function := sqliteWords[ts.word(i)]; {
		case timed && ts.word(i) == "'now'":
			t.text = now
		case function != "" && ts.is(i, ts.word(i)):
			t.text = function + "(" + now + ")"
		case isTimed && len(t.inner.list()) == index:
			t.inner = append(t.inner, raw(strings.Repeat(", ", index)+now))
		}
	}
}

// mysqlAt replaces the only function that ignores the session's clock.
func mysqlAt(ts tokens) {
	for i, t := range ts {
		mysqlAt(t.inner)
		if ts.is(i, "sysdate") && ts.is(i+1, "(") {
			t.text = "now"
		}
	}
}
