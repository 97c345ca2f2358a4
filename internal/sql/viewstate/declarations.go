package viewstate

import (
	"github.com/waltz-log/waltz/internal/sql/columnlist"
	"github.com/waltz-log/waltz/internal/sql/plain"
)

// Declarations are what a reader needs of a sink's file or of a service to find the types of its reports.
type Declarations struct {
	Edition int
	Tables  map[string][]columnlist.Column // none for a captured sink: see [Store.CaptureManifest]
	Views   []plain.View                   // as the user wrote them; each may read those before it
}
