// Package keyset reads the rows of a SELECT in pages, as JSON, on SQLite, PostgreSQL, MariaDB and MySQL.
// It links no driver, and begins no transaction.
//
// # Why each row comes once
//
// The order of a page is made total, and a cursor has the values by which its last row was sorted. The
// next page has the rows after those. Only the database compares values, so collations need no care.
//
// A unique key makes the order total. Without one, all columns do, and strings are then compared by their
// bytes. Such a cursor ends with the first column in which the last row differs from the next one. If
// they are equal in all, it counts the copies that were returned.
package keyset
