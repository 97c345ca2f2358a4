// Package portable makes one query mean the same on SQLite, PostgreSQL, MariaDB and MySQL.
// PostgreSQL is the reference.
//
// Every query gets the placeholders of its database, and times can be scanned from text. A query
// that names a table which Waltz keeps is also analyzed, to find the expressions that are decimals
// or times:
//
//   - SQLite has both as text. The query is rewritten to use the functions and the collation that
//     applier/sqlite registers: total * 2 > ? becomes
//     (waltz_decimal_mul(total, waltz_decimal(2))) COLLATE waltz_decimal > waltz_decimal(?).
//   - MariaDB and MySQL have both types, but calculate with a string as with a float, and don't know
//     RFC 3339. Arguments and strings beside a decimal or a time become typed literals.
//
// A construct whose meaning still differs gets a warning: see differences.go.
//
// The analysis is no SQL parser. It follows the clauses of a SELECT and the precedence of
// operators, edits only the tokens that it understands, and leaves all syntax errors to the
// database. Columns of other tables, and of SQL views, have no known type. So a query on those
// alone keeps its text.
package portable
