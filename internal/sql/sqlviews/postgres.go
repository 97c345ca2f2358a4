package sqlviews

import (
	_ "embed"
	"encoding/json"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

//go:embed postgres.sql
var block string

// View is an SQL view with its query.
type View struct{ Name, SQL string }

// Change is a change of views on PostgreSQL that keeps their privileges, and the views that readers
// have made of them. The server runs it without the client, so readers never wait for the network, or
// for a process that is frozen.
type Change struct {
	Version int      // a view gets the comments of the table NAME__vVERSION, if that exists
	Stale   []View   // to be created or replaced, each after those that it reads
	Gone    []string // to be dropped
	Own     []string // all views of the caller, before and after the change
	Locks   []string // the stale and gone views that exist
}

// The codes of the errors that a [Change] raises. The table of such an error names the view.
const (
	CodeWrongSQL = "WZ001" // the query of a view is refused
	CodeNeeded   = "WZ002" // an object of a reader would no longer work
)

// Statements returns the statements that make the change. They must be in one transaction.
func (c *Change) Statements() []string {
	text, _ := json.Marshal(c) // its types can't fail
	return []string{"SELECT set_config('waltz.change', " + sqldialect.PostgreSQL.QuoteText(string(text)) + ", true)", block}
}
