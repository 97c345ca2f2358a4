package viewstate

import "errors"

// ErrNoSchema means that PostgreSQL has no schema in which the user could find or create tables.
var ErrNoSchema = errors.New("there is no schema for the tables: search_path has none that exists and that this user may use")

// DumpRemedy tells an operator what to do if a dump was loaded under running processes.
const DumpRemedy = "stop every process that writes to the database, load the dump again into an empty database, and start the processes when the dump is loaded"
