package schemaguard

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

const (
	// words has the names in a statement, which the first argument lists.
	words = `string_to_array($1::text, chr(1))::name[]`

	// columnTypes is a fingerprint of the names and types of some rows of pg_attribute.
	columnTypes = `coalesce(bit_xor(hashnameextended(attname, atttypid::bigint)), 0)`
	// signatures is a fingerprint of some rows of pg_proc.
	signatures = `coalesce(bit_xor(hashoidvectorextended(proargtypes, 0)), 0)`
	// plainTable holds for a row of pg_class whose table leads to no other.
	plainTable = `relkind IN ('r', 'm') AND NOT relhassubclass AND NOT relrowsecurity`

	// readsTables holds for a row of pg_proc that may read tables. Immutable functions in C, such as those of citext, don't.
	readsTables = `oid >= 16384 AND (provolatile <> 'i' OR prolang NOT IN (SELECT oid FROM pg_catalog.pg_language WHERE lanname IN ('c', 'internal')))`
	// catchesErrors holds if the statement calls a function, and some function has a block that catches errors.
	// Such a block gives up its locks, so nobody knows which tables it has read.
	catchesErrors = `EXISTS (SELECT FROM pg_catalog.pg_proc WHERE proname = ANY (` + words + `) AND ` + readsTables + `)
		AND EXISTS (SELECT FROM pg_catalog.pg_proc WHERE oid >= 16384 AND prosrc ~* 'exception\s+(when|--|/\*)')`

	// dependencies has a row for each field of [dependency]. The table of the marks needs no check, because its
	// readers fail if their row is missing. The second argument says whether the transaction has one snapshot.
	// The last part has no rows, and undoes [BeforeInspect] when the plan is made already.
	dependencies = `SELECT 'changed', name, '', 0::bigint, 0, 0::bigint, 0::bigint, false
		FROM (` + beginOfChanged + `newest = ANY (` + words + `)` + endOfChanged + `
			UNION ALL SELECT name FROM ` + rewrittenTables + ` WHERE ` + catchesErrors + `) AS changed WHERE $2::boolean
	UNION ALL
	SELECT 'catcher', '', '', 0, 0, 0, 0, false WHERE ` + catchesErrors + `
	UNION ALL
	SELECT 'table', c.oid::regclass::text, format('%s.%I', relnamespace::regnamespace, relname), c.oid::bigint, relnatts,
		(SELECT ` + columnTypes + ` FROM pg_catalog.pg_attribute WHERE attrelid = c.oid AND attnum > 0),
		(SELECT ` + columnTypes + ` FROM pg_catalog.pg_attribute WHERE attrelid = c.oid AND attname = ANY (` + words + `)),
		` + plainTable + `
	FROM pg_catalog.pg_class c WHERE relname = ANY (` + words + `) AND c.oid IN (SELECT relation FROM ` + lockedTables + `)
		AND relname <> 'waltz_high_water_marks' AND has_schema_privilege(relnamespace, 'USAGE')
	UNION ALL
	SELECT 'function', proname::text, proname::text, pronamespace::bigint, 0, ` + signatures + `, ` + signatures + `, false
	FROM pg_catalog.pg_proc WHERE proname = ANY (` + words + `)
		AND pronamespace IN (SELECT oid FROM pg_catalog.pg_namespace WHERE nspname = ANY (current_schemas(true) || ` + words + `))
	GROUP BY proname, pronamespace
	HAVING proname ~ '_to_xml|^ts_stat$|^ts_rewrite$' OR bool_or(` + readsTables + `)
	UNION ALL
	SELECT '', '', '', 0, 0, 0, 0, false WHERE set_config('jit', current_setting('waltz.jit'), true) IS NULL`
)

// BeforeInspect must run before each call of [Catalog.Inspect], which undoes it. It turns the JIT compiler off. A
// setting such as enable_seqscan = off makes the query's estimate huge, and the server would then compile it for seconds.
const BeforeInspect = `SELECT set_config('waltz.jit', current_setting('jit'), true), set_config('jit', 'off', true)`

// dependency is a table or a function that a statement names.
type dependency struct {
	kind, name string
	fullName   string // does not depend on the search path, which a handler may change
	oid        int64  // of the table, or of the function's schema
	columns    int
	types      int64 // fingerprint of all columns, or of the signatures
	namedTypes int64 // the same for the columns that the statement names
	plain      bool  // it leads to no other table
}

// sameTypes returns the condition that the types are as they were. Columns that were added since don't count.
func (d dependency) sameTypes(name, ofColumns string) string {
	name = sqldialect.PostgreSQL.QuoteText(name)
	if d.kind == "function" {
		return fmt.Sprintf(`(SELECT %s FROM pg_catalog.pg_proc WHERE proname = %s AND pronamespace = '%d') = %d`, signatures, name, d.oid, d.types)
	}
	return fmt.Sprintf(`(SELECT %s FROM pg_catalog.pg_attribute WHERE attrelid = to_regclass(%s) AND attrelid = '%d' AND attnum BETWEEN 1 AND %d%s) = %d`,
		columnTypes, name, d.oid, d.columns, ofColumns, d.types)
}

// readCheck returns a query for one boolean.
func (d dependency) readCheck() string {
	if !d.plain {
		return "SELECT " + d.sameTypes(d.name, "")
	}
	return fmt.Sprintf(`SELECT %s AND EXISTS (SELECT FROM pg_catalog.pg_class WHERE oid = '%d' AND %s AND %s)`, d.sameTypes(d.name, " AND "+latest), d.oid, plainTable, latest)
}

// writeCheck returns a statement that fails with [WriteCheckCode]. The server logs its text.
func (d dependency) writeCheck() string {
	return fmt.Sprintf(`SELECT (CASE WHEN %s THEN '0' ELSE 'a migration has changed a table, so Waltz prepares its statements again' END)::integer`, d.sameTypes(d.fullName, ""))
}

// WriteCheckCode is the SQLSTATE with which one of [Statement.WriteChecks] fails.
const WriteCheckCode = "22P02"

// Statement has the checks for one statement. Send them after it, in its transaction. Nobody may change them.
type Statement struct {
	// ReadChecks are for a snapshot. Each returns a boolean. Unless all are true, call [Catalog.Inspect].
	ReadChecks []string
	// WriteChecks are for the level READ COMMITTED, where only the types matter. They fail if the connection's prepared
	// statements are outdated, so a COMMIT may follow them in the same round trip.
	WriteChecks []string
	// Indirect means that the statement may use tables which it does not name.
	Indirect bool

	dependencies []dependency
}

// bytesMax limits the keys in each map of a [Catalog].
const bytesMax = 1 << 20

// Catalog remembers what the statements of one connection depend on. It must last as long as the connection's
// prepared statements. The zero value is ready, and only one goroutine may use it at a time.
type Catalog struct {
	// Texts that differ only in their literals have the same shape, and so share an entry.
	byShape, byText       map[string]*entry
	shapeBytes, textBytes int
}

type entry struct{ *Statement }

// Full reports whether the connection should be closed, because the catalog has reached its limit.
func (c *Catalog) Full() bool { return c.shapeBytes > bytesMax }

// Find returns the checks of a statement, or nil if it has not been inspected.
func (c *Catalog) Find(sql string) *Statement {
	if e := c.byText[sql]; e != nil {
		return e.Statement
	}
	e := c.byShape[shapeOf(sql)]
	if e == nil {
		return nil
	}

	if c.byText == nil || c.textBytes > bytesMax {
		c.byText = map[string]*entry{}
		c.textBytes = 0
	}
	c.byText[sql] = e
	c.textBytes += len(sql)
	return e.Statement
}

// Query runs a query in the connection's transaction, like the method of [sqltable.Conn].
type Query func(ctx context.Context, query string, args []any, read func(sqltable.Scanner) error) error

// Inspect makes new checks for a statement that the transaction has just parsed or executed. It returns a
// [*ChangedError] if the snapshot is too old for a table, or if the statement's types have changed since the last call.
//
// snapshot is false at the level READ COMMITTED, where each statement sees the newest tables.
func (c *Catalog) Inspect(ctx context.Context, query Query, sql string, snapshot bool) (*Statement, error) {
	key := shapeOf(sql)
	found, err := readDependencies(ctx, query, key, snapshot)
	if err != nil {
		return nil, err
	}

	e := c.byShape[key]
	for _, d := range found {
		if d.kind == "changed" || e != nil && e.retyped(d) {
			return nil, &ChangedError{Name: d.name}
		}
	}

	if e == nil {
		e = c.add(key)
	}
	e.Statement = newStatement(found)
	return e.Statement, nil
}

func (c *Catalog) add(key string) *entry {
	if c.byShape == nil {
		c.byShape = map[string]*entry{}
	}
	c.byShape[key] = new(entry)
	c.shapeBytes += len(key) + entryBytes
	return c.byShape[key]
}

// entryBytes is about the size of a statement's checks.
const entryBytes = 1 << 10

func (s *Statement) retyped(now dependency) bool {
	return slices.ContainsFunc(s.dependencies, func(was dependency) bool {
		otherSchema := now.kind == "function" && was.oid != now.oid
		return was.kind == now.kind && was.name == now.name && !otherSchema && was.namedTypes != now.namedTypes
	})
}

func readDependencies(ctx context.Context, query Query, shape string, snapshot bool) (all []dependency, _ error) {
	err := query(ctx, dependencies, []any{shape, snapshot}, func(rows sqltable.Scanner) error {
		for rows.Next() {
			var d dependency
			if err := rows.Scan(&d.kind, &d.name, &d.fullName, &d.oid, &d.columns, &d.types, &d.namedTypes, &d.plain); err != nil {
				return err
			}
			all = append(all, d)
		}
		return rows.Err()
	})
	return all, err
}

func newStatement(all []dependency) *Statement {
	s := &Statement{dependencies: all}
	for _, d := range all {
		if d.kind == "catcher" {
			s.ReadChecks = append(s.ReadChecks, "SELECT NOT EXISTS (SELECT FROM "+rewrittenTables+")")
			continue
		}
		s.ReadChecks = append(s.ReadChecks, d.readCheck())
		s.WriteChecks = append(s.WriteChecks, d.writeCheck())
	}
	s.Indirect = slices.ContainsFunc(all, func(d dependency) bool { return !d.plain })
	if s.Indirect {
		s.ReadChecks = append(s.ReadChecks, allUntouched)
	}
	return s
}

// shapeOf returns the names, keywords and symbols of a statement, as the argument for [words]. Without its
// literals and parentheses, a list of values or rows of any length is one comma.
func shapeOf(sql string) string {
	var all []string
	for t := range sqllex.All(sqldialect.PostgreSQL, sql) {
		switch t.Kind {
		case sqllex.Quoted:
			all = append(all, t.Content())
		case sqllex.Word, sqllex.Symbol:
			if !t.Is("(", ")") {
				all = append(all, sqldialect.FoldPostgreSQL(t.Text))
			}
		}
	}
	return strings.Join(slices.Compact(all), "\x01")
}
