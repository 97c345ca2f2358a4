package verify

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	// rowsMax is the largest number of differing rows that are described.
	rowsMax = 20
	// pendingMax is the largest number of rows that wait for one with almost the same numbers.
	pendingMax = 10_000
)

// difference says how the rows of two queries differ.
type difference struct {
	extra   int      // the number of rows that only the first one has
	missing int      // the same for the second
	rows    []string // describes some of them
}

func (d difference) none() bool { return d.extra == 0 && d.missing == 0 }

// unmatched is a row that one query has more often than the other.
type unmatched struct {
	times int // above 0 if that is the first query
	cells []sql.NullString
	exact string // its exact columns
}

func (c *checker) equal(ctx context.Context, first, second string) (bool, error) {
	found, err := c.compare(ctx, first, second)
	return found.none(), err
}

// compare finds the rows that only one of two queries has. The database removes the equal ones.
func (c *checker) compare(ctx context.Context, first, second string) (difference, error) {
	rows, err := c.tx.QueryContext(ctx, c.unequal(first, second))
	if err != nil {
		return difference{}, err
	}
	defer rows.Close()
	m := &matcher{checker: c, alike: map[string][]*unmatched{}}
	for rows.Next() {
		r := &unmatched{cells: make([]sql.NullString, len(c.Columns))}
		to := []any{&r.times}
		for i := range r.cells {
			to = append(to, &r.cells[i])
		}
		if err := rows.Scan(to...); err != nil {
			return difference{}, err
		}
		m.add(r)
	}
	m.report(len(m.pending))
	return m.found, rows.Err()
}

// unequal returns the query for the rows that one query has more often than another. It sorts them so
// that rows which differ only in inexact columns come together.
func (c *checker) unequal(first, second string) string {
	var renamed, all, exact, inexact []string
	for i, column := range c.Columns {
		name := fmt.Sprint("c", i)
		renamed = append(renamed, "a."+c.dialect.Quote(column)+" AS "+name)
		if slices.Contains(c.printed, i) {
			name += "::text"
		}
		all = append(all, name)
		if c.numbers[i] == Exact {
			exact = append(exact, name)
		} else {
			inexact = append(inexact, name)
		}
	}
	groups := slices.Clone(all)
	for _, i := range c.spelled {
		groups = append(groups, "sha2("+all[i]+", 256)")
	}
	both := fmt.Sprintf("SELECT 1 AS side, %s FROM (%s\n) AS a UNION ALL SELECT -1, b.* FROM (%s\n) AS b", commas(renamed), first, second)
	return fmt.Sprintf("SELECT sum(side), %s FROM (%s) AS waltz_both GROUP BY %s HAVING sum(side) <> 0 ORDER BY %s",
		commas(all), both, commas(groups), commas(slices.Concat(exact, inexact)))
}

// matcher pairs the rows of two queries that differ only a little, and only in inexact columns.
type matcher struct {
	*checker
	pending []*unmatched            // the oldest first
	alike   map[string][]*unmatched // those without a partner, by their exact columns
	found   difference

	same func(column int, a, b string) bool // decides about a [Loose] column; may be nil
}

func (m *matcher) add(r *unmatched) {
	for i, cell := range r.cells {
		if m.numbers[i] == Exact {
			if m.anyOrder {
				cell.String = string(slices.Sorted(slices.Values([]byte(cell.String))))
			}
			r.exact += fmt.Sprintf("%t%q", cell.Valid, cell.String)
		}
	}
	for _, other := range m.alike[r.exact] {
		if r.times*other.times < 0 && m.near(r, other) {
			paired := min(max(r.times, -r.times), max(other.times, -other.times))
			if r.times < 0 {
				paired = -paired
			}
			r.times -= paired
			other.times += paired
		}
	}
	m.alike[r.exact] = append(m.alike[r.exact], r)
	m.forget(r.exact)
	m.pending = append(m.pending, r)
	m.report(max(0, len(m.pending)-pendingMax))
}

func (m *matcher) near(a, b *unmatched) bool {
	for i, n := range m.numbers {
		x, y := a.cells[i].String, b.cells[i].String
		switch {
		case a.cells[i].Valid != b.cells[i].Valid:
			return false
		case n == Exact: // only rows with the same exact columns are compared
		case x == y, n.almost(x, y), m.rough && m.roughly(i, x, y):
		case n != Loose || m.same == nil || !m.same(i, x, y):
			return false
		}
	}
	return true
}

// forget removes the rows that no longer need a partner.
func (m *matcher) forget(exact string) {
	m.alike[exact] = slices.DeleteFunc(m.alike[exact], func(r *unmatched) bool { return r.times == 0 })
	if len(m.alike[exact]) == 0 {
		delete(m.alike, exact)
	}
}

// report gives up finding partners for the n oldest rows.
func (m *matcher) report(n int) {
	for _, r := range m.pending[:n] {
		if r.times == 0 {
			continue
		}
		m.found.extra += max(0, r.times)
		m.found.missing += max(0, -r.times)
		if len(m.found.rows) < rowsMax {
			m.found.rows = append(m.found.rows, r.describe(m.Columns))
		}
		r.times = 0
		m.forget(r.exact)
	}
	m.pending = m.pending[n:]
}

func (r *unmatched) describe(columns []string) string {
	const shownMax = 500 // characters of a value, which may be a document of megabytes

	all := make([]string, len(columns))
	for i, name := range columns {
		all[i] = name + " null"
		if r.cells[i].Valid {
			all[i] = fmt.Sprintf("%s %.*s", name, shownMax, r.cells[i].String)
		}
		if utf8.RuneCountInString(r.cells[i].String) > shownMax {
			all[i] += "…"
		}
	}
	if r.times > 0 {
		return "row " + commas(all) + " is not in the result of the SELECT"
	}
	return "row " + commas(all) + " is missing"
}

func commas(all []string) string { return strings.Join(all, ", ") }
