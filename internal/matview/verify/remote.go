package verify

import (
	"context"
	"database/sql"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Remote is a view that another database keeps than the one that runs its SELECT.
type Remote struct {
	Select     string      // for PostgreSQL, with a WITH clause for the views that it reads
	Columns    []string    // of the SELECT
	Precisions []Precision // by column
	Rows       int         // how many the view has

	// Tables has the columns of the tables, with the key first, by each name that the SELECT may use.
	Tables map[string][]string

	// Unequal calls do for each row that the view has more often (times is above 0) or less often than the
	// result of a query. Rows that differ only in inexact columns come together. do may use the transaction.
	Unequal func(ctx context.Context, query string, do func(times int, cells []sql.NullString)) error
}

// CompareRemote is [Compare] for a view in another database. tx is a transaction of PostgreSQL that sees the
// state which the view should show.
func CompareRemote(ctx context.Context, tx *sql.Tx, r Remote) (Result, error) {
	c := &checker{
		View: View{Columns: r.Columns, Select: r.Select},
		tx:   tx, dialect: sqldialect.PostgreSQL, numbers: r.Precisions, remote: &r, tables: scope{},
	}
	for name, columns := range r.Tables {
		c.tables[strings.ToLower(name)] = relation{columns: c.dialect.QuoteAll(columns)}
	}
	return c.verdict(ctx)
}

// compareStored finds the rows that only the view has, or only a query.
func (c *checker) compareStored(ctx context.Context, query string) (difference, error) {
	if c.remote == nil {
		return c.compare(ctx, c.Stored, query)
	}
	m := &matcher{checker: c, alike: map[string][]*unmatched{}}
	if c.rough {
		m.same = func(column int, a, b string) bool { return c.equalValues(ctx, column, a, b) }
	}
	err := c.remote.Unequal(ctx, query, func(times int, cells []sql.NullString) {
		m.add(&unmatched{times: times, cells: cells})
	})
	m.report(len(m.pending))
	return m.found, err
}

func (c *checker) countStored(ctx context.Context) (rows int, err error) {
	if c.remote != nil {
		return c.remote.Rows, nil
	}
	err = c.tx.QueryRowContext(ctx, "SELECT count(*) FROM ("+c.Stored+"\n) AS a").Scan(&rows)
	return rows, err
}

// Traits say why two databases may give other results for a SELECT, although both are right.
type Traits struct {
	Divides  bool
	Present  bool // it reads the time of its transaction
	Volatile bool // it may have another result each time
}

var volatile = strings.Fields(`random random_normal array_sample array_shuffle gen_random_uuid uuidv4 uuidv7 tablesample
	clock_timestamp statement_timestamp timeofday 'now' 'today' 'yesterday' 'tomorrow'`)

// TraitsOf returns the traits of a SELECT for PostgreSQL.
func TraitsOf(query string) Traits {
	ts := lex(sqldialect.PostgreSQL, query)
	_, clocked := At(sqldialect.PostgreSQL, query, time.Time{})
	return Traits{
		Divides:  ts.hasAnywhere(quotients...),
		Present:  clocked != ts.String(),
		Volatile: ts.hasAnywhere(volatile...),
	}
}
