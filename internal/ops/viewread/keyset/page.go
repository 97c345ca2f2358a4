package keyset

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/viewread/readtx"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Request asks for a page.
type Request struct {
	Where    []Filter
	Order    []Sort // nil: the relation's own
	Cursor   string
	Limit    int           // of the rows; at least 1
	BytesMax int           // of their JSON
	Timeout  time.Duration // after it, the server gives up a statement, even if its client is gone
}

// Page has some rows of a relation.
type Page struct {
	Rows   []json.RawMessage
	Cursor string // "" if there are no more
	Merged bool   // a row is made of several stored ones: see [Relation.Merged]
}

// Read reads a page. The checks run after each query of rows. Afterwards, the caller may only close tx.
func (r *Relation) Read(ctx context.Context, tx readtx.Tx, q Request, checks ...readtx.Statement) (Page, error) {
	p, err := r.pager(q)
	if err != nil {
		return Page{}, err
	}
	if err := p.checkNative(ctx, tx); err != nil {
		return Page{}, err
	}
	if err := p.checkSmall(ctx, tx); err != nil {
		return Page{}, err
	}
	ranges := p.ranges()
	for i, condition := range ranges {
		query := p.query(condition)
		query.Last = i == len(ranges)-1
		if err := p.run(ctx, tx, query, checks...); err != nil {
			return Page{}, err
		}
		if p.full {
			break
		}
	}
	return p.Page()
}

// Page returns the rows that have been read.
func (p *pager) Page() (Page, error) {
	if p.full {
		return p.cut()
	}
	if p.opaque != "" && len(p.page.Rows) == 0 && p.request.Cursor == "" {
		return Page{}, fmt.Errorf("%w: no row matches, but the column %s can't be compared as in the source, so a row may have its value in another spelling: "+
			"write it exactly as PostgreSQL prints it, or read a view that casts the column", ErrQuery, p.opaque)
	}
	return p.page, nil
}

// run sends the settings with the first statement.
func (p *pager) run(ctx context.Context, tx readtx.Tx, s readtx.Statement, checks ...readtx.Statement) error {
	all := slices.Concat(p.settings, []readtx.Statement{s}, checks)
	p.settings = nil
	return tx.Run(ctx, all...)
}

// checkNative lets PostgreSQL read the values of the filters. Later, its error would look like one of the view's SELECT.
func (p *pager) checkNative(ctx context.Context, tx readtx.Tx) error {
	if p.native == nil {
		return nil
	}
	query := fmt.Sprintf("SELECT FROM %s WHERE %s LIMIT 0", p.From, strings.Join(p.where, " AND "))
	err := p.run(ctx, tx, readtx.Statement{SQL: query, Args: p.filters.args})
	if state := sqltable.SQLState(err); strings.HasPrefix(state, "22") || state == "54000" { // a wrong value, or too many dimensions
		return fmt.Errorf("%w: the filter of the column %s must be a value of its type, as PostgreSQL writes it", ErrQuery, strings.Join(p.native, " or "))
	}
	return err
}

// checkSmall refuses an order without an index for more than [SortedMax] rows. It reads no more than that.
func (p *pager) checkSmall(ctx context.Context, tx readtx.Tx) error {
	if p.indexed {
		return nil
	}
	where := cmp.Or(strings.Join(p.where, " AND "), "1 = 1")
	query := fmt.Sprintf("%s count(*) FROM (SELECT 1 AS n FROM %s WHERE %s LIMIT %d) AS waltz_few", p.selectWord(), p.From, where, SortedMax+1)
	var rows int
	count := func(found sqltable.Scanner) error {
		if !found.Next() {
			return found.Err()
		}
		return found.Scan(&rows)
	}
	if err := p.run(ctx, tx, readtx.Statement{SQL: query, Args: p.filters.args, Read: count}); err != nil || rows <= SortedMax {
		return err
	}
	offered := xslices.Map(p.Orders(), func(names []string) string { return "(" + strings.Join(names, ", ") + ")" })
	return fmt.Errorf("%w: %s has no key or index for this order, and more than %d rows to sort: add a filter or an index, or sort by the first columns of one that it has: %s",
		ErrQuery, p.Name, SortedMax, cmp.Or(strings.Join(offered, " "), "none"))
}

// pager reads one page.
type pager struct {
	*Relation
	request Request
	filters statement // has the arguments of where
	where   []string
	terms   []term
	opaque  string   // a filtered column whose values have several spellings
	native  []string // the filtered columns whose values only the database can read
	indexed bool     // the order is allowed for any number of rows
	onePage bool     // no cursor can continue the order
	scope   []byte
	from    cursor

	settings []readtx.Statement // until they are sent

	outputs []Field // the columns, and then the terms that are none, and Merged
	columns int
	termAt  []int    // the index of each term in outputs
	names   [][]byte // of the columns, as they begin a member in JSON

	page    Page
	bytes   int
	full    bool    // there is a further row
	last    []value // the terms of the last row
	copies  int     // how many rows in a row have had those
	end     cursor  // after the last row for which a cursor fits
	endRows int
}

func (r *Relation) pager(q Request) (*pager, error) {
	p := &pager{Relation: r, request: q, filters: statement{dialect: r.Dialect}}
	var fixed []int
	for _, filter := range q.Where {
		i, err := r.column(filter.Column)
		if err != nil {
			return nil, err
		}
		if slices.Contains(fixed, i) {
			return nil, fmt.Errorf("%w: the column %s has two filters, and can have only one value", ErrQuery, filter.Column)
		}
		condition, err := p.filters.equals(&r.Fields[i], filter)
		if err != nil {
			return nil, fmt.Errorf("%w: the filter of the column %s must be %w", ErrQuery, filter.Column, err)
		}
		if !filter.Null && r.Fields[i].origin.native(r.Dialect) {
			p.native = append(p.native, filter.Column)
		}
		if !filter.Null && r.Fields[i].mayMiss(r.Dialect, filter.Value) {
			p.opaque = filter.Column
		}
		fixed = append(fixed, i)
		p.where = append(p.where, condition)
	}
	keys, indexed, err := r.keys(q.Order, fixed)
	if err != nil {
		return nil, err
	}
	p.indexed = indexed
	if p.onePage = r.Presorted && len(q.Order) == 0; !p.onePage {
		p.terms = r.terms(keys, fixed)
	}
	p.scope = scope(r.Name, q.Where, p.terms)
	if q.Cursor != "" {
		if p.from, err = parseCursor(q.Cursor, p.scope, len(p.terms)); err != nil {
			return nil, err
		}
	}
	if r.Dialect == sqldialect.PostgreSQL {
		const settings = `SELECT set_config('DateStyle', 'ISO', true), set_config('extra_float_digits', '1', true),
			set_config('bytea_output', 'hex', true), set_config('statement_timeout', $1, true)`
		p.settings = []readtx.Statement{{SQL: settings, Args: []any{strconv.FormatInt(q.Timeout.Milliseconds(), 10)}, Quick: true}}
	}
	p.chooseOutputs()
	return p, nil
}

func (p *pager) chooseOutputs() {
	p.columns = len(p.Columns())
	p.outputs = slices.Clone(p.Fields[:p.columns])
	for _, f := range p.outputs {
		p.names = append(p.names, append(appendString(nil, f.Name), ':'))
	}
	for _, t := range p.terms {
		i := slices.IndexFunc(p.outputs, func(f Field) bool { return f.SQL == t.SQL })
		if i < 0 {
			i = len(p.outputs)
			p.outputs = append(p.outputs, t.Field)
		}
		p.termAt = append(p.termAt, i)
	}
	if p.Merged != "" {
		p.outputs = append(p.outputs, Field{SQL: p.Merged, class: Integer})
	}
}

// ranges returns the conditions for the rows after the cursor, in their order.
func (p *pager) ranges() []func(*statement) string {
	values, copies := p.from.values, p.from.copies > 0
	if len(values) == 0 {
		return []func(*statement) string{func(*statement) string { return "1 = 1" }}
	}
	others := rest(&p.terms[0], values[0])
	partly := others != "" && !p.Computed
	all := []func(*statement) string{func(s *statement) string { return s.after(p.terms, values, copies, partly) }}
	if partly {
		all = append(all, func(*statement) string { return others })
	}
	return all
}

// query returns the statement that adds the rows of a range to the page.
func (p *pager) query(condition func(*statement) string) readtx.Statement {
	s := &statement{dialect: p.Dialect, args: slices.Clone(p.filters.args)}
	list := make([]string, len(p.outputs))
	for i := range p.outputs {
		list[i] = fmt.Sprintf("%s AS waltz_%d", selected(p.Dialect, &p.outputs[i]), i) // ORDER BY must not find a column's name here
	}
	where := strings.Join(append(slices.Clone(p.where), condition(s)), " AND ")
	limit := p.request.Limit - len(p.page.Rows) + p.from.copies + 1
	query := fmt.Sprintf("%s %s FROM %s WHERE %s%s LIMIT %d", p.selectWord(), strings.Join(list, ", "), p.From, where, orderBy(p.Dialect, p.terms), limit)
	return readtx.Statement{SQL: query, Args: s.args, Read: p.scan}
}

// scan adds rows to the page, until it is full.
func (p *pager) scan(rows sqltable.Scanner) error {
	n := len(p.outputs)
	scanned, into, row := make([]any, n), make([]any, n), make([]value, n)
	for i := range into {
		into[i] = &scanned[i]
	}
	for !p.full && rows.Next() {
		if err := rows.Scan(into...); err != nil {
			return err
		}
		for i := range row {
			row[i] = valueOf(p.Dialect, &p.outputs[i], scanned[i])
		}
		p.add(row)
	}
	return rows.Err()
}

// selectWord returns the beginning of the query. MariaDB and MySQL sort by the first bytes of long strings, so
// those must be more than any cursor has. Each of them reads only one of the comments. On MySQL, the
// connection already has a larger sort buffer.
func (p *pager) selectWord() string {
	if p.Dialect != sqldialect.MySQL {
		return "SELECT"
	}
	const length = 16 << 10
	buffer := 2 << 20
	for _, t := range p.terms {
		if t.class == Text || t.class == Bytes {
			buffer += 16 * length // it must hold 15 rows
		}
	}
	return fmt.Sprintf("/*M! SET STATEMENT max_statement_time = %.3f, max_sort_length = %d, sort_buffer_size = %d FOR */ "+
		"SELECT /*+ MAX_EXECUTION_TIME(%d) SET_VAR(max_sort_length = %[2]d) */",
		p.request.Timeout.Seconds(), length, buffer, p.request.Timeout.Milliseconds())
}

// add adds a row to the page, or finds that it is full.
func (p *pager) add(row []value) {
	sorted := make([]value, len(p.terms))
	for i, at := range p.termAt {
		sorted[i] = row[at]
	}
	if len(p.page.Rows) == 0 && p.copies < p.from.copies && firstDifference(p.terms, p.from.values, sorted) == 0 {
		p.last = sorted
		p.copies++
		return
	}
	if p.last != nil {
		c := cursor{values: p.last, copies: p.copies}
		if n := firstDifference(p.terms, p.last, sorted); n > 0 {
			c = cursor{values: p.last[:n]}
			p.copies = 0
		}
		if c.fits() {
			p.end, p.endRows = c, len(p.page.Rows)
		}
	}
	p.last = sorted
	p.copies++
	object := []byte{'{'}
	for i := range p.columns {
		object = append(object, p.names[i]...)
		if f := &p.outputs[i]; f.hasOrigin {
			object = f.origin.appendJSON(object, row[i])
		} else {
			object = row[i].appendJSON(object, f.Type)
		}
		object = append(object, ',')
	}
	object[len(object)-1] = '}'
	p.bytes += len(object) + 1
	if p.full = len(p.page.Rows) == p.request.Limit || p.bytes > p.request.BytesMax; p.full {
		return
	}
	p.page.Rows = append(p.page.Rows, object)
	p.page.Merged = p.page.Merged || p.Merged != "" && row[len(row)-1].text != "1"
}

// cut ends a full page at its last row that can have a cursor.
func (p *pager) cut() (Page, error) {
	switch {
	case len(p.page.Rows) == 0:
		return Page{}, fmt.Errorf("%w: a row of %s has more than the %d bytes of a page: read a view without its large columns", ErrTooLarge, p.Name, p.request.BytesMax)
	case p.onePage:
		return Page{}, fmt.Errorf("%w: %s has more rows than this page, and its ORDER BY is not made of its columns, so no page can follow: "+
			"raise the limit, ask for an order, or let the view select what it sorts by", ErrTooLarge, p.Name)
	case p.endRows == 0 || len(p.end.values) == 0:
		return Page{}, fmt.Errorf("%w: the rows of %s are sorted by more than %d bytes, which no cursor can hold: raise the limit, or sort by shorter columns",
			ErrTooLarge, p.Name, cursorMax)
	}
	p.page.Rows = p.page.Rows[:p.endRows]
	p.page.Cursor = p.end.encode(p.scope)
	return p.page, nil
}
