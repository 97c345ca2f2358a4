package viewread

import (
	"context"
	"encoding/json"

	"github.com/waltz-log/waltz/internal/ops/viewread/keyset"
)

type (
	// Column is a column of a view.
	Column = keyset.Column
	// Filter keeps the rows in which a column has a value.
	Filter = keyset.Filter
	// Sort is a column by which rows are sorted.
	Sort = keyset.Sort
)

// Kind says where the rows of a view come from.
type Kind string

// The kinds of views.
const (
	Table        Kind = "table"
	Derived      Kind = "derived" // the database computes it for each read
	Materialized Kind = "materialized"
)

// View describes a table or a view of the active version.
type View struct {
	Name string
	Kind Kind
	// Private is set for the tables of a service and the mirrors of a captured database. They were not
	// made for readers, so a wildcard should not publish them.
	Private bool
	Columns []Column
	// Orders has the columns of its own ORDER BY, its key and its indexes. A query may sort by the
	// beginning of each, in any direction, and may leave out the columns that it filters by. A derived
	// view has no index, so it takes any order, and lists each column. So does any view for up to
	// [keyset.SortedMax] rows, without listing them.
	Orders [][]string
}

// The limits of [Query.Limit].
const (
	LimitDefault = 100
	LimitMax     = 10_000
)

// Query asks for a page of a view.
type Query struct {
	View  string
	Where []Filter
	// Order is the order of the rows. Default: the view's ORDER BY, or else its key.
	Order []Sort
	// Limit is the largest number of rows. Default [LimitDefault], at most [LimitMax].
	Limit int
	// Cursor is that of the page before. View, Where and Order must be the same. Each page has a snapshot
	// of its own: a row that does not change meanwhile comes exactly once.
	Cursor string
	// After has the transactions that the page must contain. The read waits for them, as [Reader.Wait] does.
	After []Position
	// Decision refuses the read with [ErrUnfit], unless the caller may append with its marks.
	Decision bool
	// Admit may delay or refuse a read that needs a connection. It is not called for one that only waits.
	// The read calls leave when it is done with the connection. Default: all are admitted.
	Admit func(context.Context) (leave func(), err error)
}

// Page is a part of a view. Callers may share it, so nobody must change it.
type Page struct {
	Status
	Columns []Column
	// Rows has a JSON object for each row, with the columns in their order. It is empty if the view is broken.
	Rows []json.RawMessage
	// Cursor leads to the next page, and is "" on the last one. It needs no escaping in a URL.
	Cursor string
}
