// Package fixednames gives SQL readers names that follow the active version of a service. With the
// prefix current_, they read the table seats of that version as the view current_seats. The views are
// in the service's first database, where a row in waltz_service_names says who owns each of them.
//
// # Without a prefix
//
// The names are then plain: they are those of version 1's tables, which are in the first database. While that version
// runs, its tables are current, and keep their names. Once it is idle, the active version marks them as aside in their
// deploy metadata, renames them, and creates the views. A start of version 1 undoes these steps in reverse order, and
// either side can repeat or undo the steps of one that has crashed. On SQLite there are no views, so readers get an error.
//
// Tables that can't move, as with a reader's view that would move with them, are a failing job, which makes the status bad.
//
// # The switch
//
// Package sqlviews changes all views in one step. But a view of SQLite can't read another file. So there
// the views are in the file of the active version, and a symbolic link with a fixed name leads to that
// file. The previous file loses its views, so that a reader who still has it open gets no old rows.
//
// No switch locks a table against writers. It gives up if a reader's transaction keeps it waiting.
//
// # Crashes
//
// Where the switch is not one transaction, the rows first get the new version as pending. They claim
// the new names, and keep lower versions away. The next [Names.Show] of that version repeats all steps.
//
// All changes are made under the lock of the migrations. A call that finds nothing to change takes no
// lock, and needs only the privilege to read.
package fixednames
