package sqlviews

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// findReaders selects the name and the SQL of each view that may read the view with a name.
var findReaders = [3]string{
	`SELECT name, sql FROM sqlite_schema WHERE type = 'view' AND instr(lower(sql), %s) > 0 ORDER BY 1`,
	`SELECT DISTINCT CASE WHEN pg_table_is_visible(c.oid) THEN c.relname::text ELSE c.oid::regclass::text END, rtrim(pg_get_viewdef(c.oid), ';')
	 FROM pg_depend AS d JOIN pg_rewrite AS w ON d.classid = 'pg_rewrite'::regclass AND w.oid = d.objid JOIN pg_class AS c ON c.oid = w.ev_class
	 WHERE d.refclassid = 'pg_class'::regclass AND d.refobjid = to_regclass(quote_ident(%s)) ORDER BY 1`,
	"SELECT if(table_schema = database(), table_name, concat(table_schema, '.', table_name)), view_definition FROM information_schema.views" +
		" WHERE locate(concat('`', database(), '`.`', %s, '`'), view_definition) > 0 ORDER BY 1",
}

// CheckReaders returns the [ErrNeeded] with which [Publisher.Publish] would refuse a change. It writes and locks
// nothing. future has the owner's views after the change, behind stand-ins for the tables that don't exist yet.
//
// It tries the views that read the owner's views directly. Only Publish finds other objects, and missing privileges.
func (p Publisher) CheckReaders(ctx context.Context, c *Change, future []View) error {
	conn := sqltable.Standard(p.DB)
	schema, err := sqlcatalog.On(conn, p.Dialect).Schema(ctx)
	if err != nil {
		return err
	}
	for _, name := range c.Locks {
		readers, err := sqltable.Strings(ctx, conn, 2, fmt.Sprintf(findReaders[p.Dialect], p.Dialect.QuoteText(name)))
		if err != nil {
			return fmt.Errorf("look for readers' views: %w", err)
		}
		known := future
		if slices.Contains(c.Gone, name) {
			known = []View{{Name: name, SQL: "SELECT * FROM waltz_absent"}}
		}
		for _, row := range readers {
			reader := View{Name: row[0], SQL: row[1]}
			if slices.Contains(c.Own, reader.Name) || slices.Contains(c.Followers, reader.Name) || strings.HasPrefix(reader.Name, "waltz_") {
				continue
			}
			cause := p.whyBroken(ctx, schema, reader, known, c.AnyType)
			if cause == "" {
				continue
			}
			if slices.Contains(c.Gone, name) {
				cause = "it reads " + name
			}
			return Needed(fmt.Sprintf("the view %q", reader.Name), cause)
		}
	}
	return context.Cause(ctx)
}

// findUnchangeable selects the views and materialized views of PostgreSQL that read a view, and that this user can't replace.
const findUnchangeable = `SELECT c.oid::regclass::text FROM pg_depend AS d
	JOIN pg_rewrite AS w ON d.classid = w.tableoid AND d.objid = w.oid JOIN pg_class AS c ON c.oid = w.ev_class
	WHERE d.refclassid = c.tableoid AND d.refobjid = to_regclass(quote_ident($1)) AND (c.relkind <> 'v' OR NOT pg_has_role(c.relowner, 'USAGE'))`

// Holder returns a reader's view that keeps a view from losing a column, or "". own has the names of the owner's views.
func (p Publisher) Holder(ctx context.Context, view, column string, own []string) (string, error) {
	conn := sqltable.Standard(p.DB)
	readers, err := sqltable.Strings(ctx, conn, 2, fmt.Sprintf(findReaders[p.Dialect], p.Dialect.QuoteText(view)))
	if err != nil {
		return "", fmt.Errorf("look for readers' views: %w", err)
	}
	for _, row := range readers {
		words := sqllex.Words(row[1])
		lacks := func(word string) bool { return !slices.Contains(words, word) }
		if !slices.Contains(own, row[0]) && !lacks(view) && !slices.ContainsFunc(sqllex.Words(column), lacks) {
			return row[0], nil
		}
	}
	if p.Dialect != sqldialect.PostgreSQL {
		return "", nil
	}
	if readers, err = sqltable.Strings(ctx, conn, 1, findUnchangeable, view); len(readers) == 0 {
		return "", err
	}
	return readers[0][0], err
}

// whyBroken says why a reader's view, as the catalog has it, would not work with some views. Otherwise it returns "".
func (p Publisher) whyBroken(ctx context.Context, schema string, reader View, future []View, anyType bool) string {
	if p.Dialect == sqldialect.SQLite { // it stores the whole statement
		tokens := sqllex.Scan(p.Dialect, reader.SQL)
		if i := slices.IndexFunc(tokens, func(t sqllex.Token) bool { return t.Is("as") }); i >= 0 {
			reader.SQL = reader.SQL[tokens[i].End():]
		}
	}
	before, err := plain.Probe(ctx, p.DB, reader.SQL)
	if err != nil { // the view is broken already, or this user can't tell
		return ""
	}
	if p.Dialect == sqldialect.MySQL {
		reader.SQL = withoutColumnSchemas(schema, reader.SQL)
	}
	after, err := plain.Probe(ctx, p.DB, plain.Bind(p.Dialect, schema, reader.Reads(future), reader))
	if err != nil {
		return err.Error()
	}
	accepted := func(a, b *sql.ColumnType) bool { return anyType || p.related(ctx, a, b) }
	if p.Dialect == sqldialect.PostgreSQL && !slices.EqualFunc(before, after, accepted) {
		return "one of its columns would get another type"
	}
	return ""
}
