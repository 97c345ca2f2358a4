package materialize

import "github.com/waltz-log/waltz/internal/sql/sqldialect"

// ownSQL watches the application's own SQL, which must not write the tables that Waltz keeps.
// Such writes must be noticed, because the reports can't know which rows have changed.
type ownSQL struct {
	dialect sqldialect.Dialect
	reads   map[string][]string // by table: the columns that reports read
	written string              // one of these tables
}

func (o *ownSQL) note(query string) {
	for name, columns := range o.reads {
		if (readTable{o.dialect, name, columns}).writtenBy(query) {
			o.written = name
		}
	}
}
