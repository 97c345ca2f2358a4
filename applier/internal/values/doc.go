// Package values implements the values of package applier, without their Go types. A key is the text of package
// rowtype, and a value is its packed row.
//
// One function says what a transaction makes of a value, as a list of [Change]. All four users call that function, so
// they can't disagree: [Reads] derives the locks and the value in flight from it, a [Memory] the value in memory, and
// [Writes] the row. The row is computed from the table's old row, and never from the memory.
//
// The log can't see a wrong value in memory. So an instance decides there only while it has a [Lease], which says that
// no migration runs, and that no other functions apply the log. Otherwise it reads the values from the tables.
package values
