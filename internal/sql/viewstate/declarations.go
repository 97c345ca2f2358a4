package viewstate

import (
	"encoding/json"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/columnlist"
	"github.com/waltz-log/waltz/internal/sql/plain"
)

// Declarations are what a reader needs of a sink's file or of a service to find the types of its reports.
type Declarations struct {
	Edition int                            // see [peer.Edition]
	Tables  map[string][]columnlist.Column // none for a captured sink: see [Store.CaptureManifest]
	Views   []plain.View                   // as the user wrote them; each may read those before it

	// Descriptors says how a sink has read Protocol Buffers. Only its registry needs that.
	Descriptors map[string]string `json:",omitempty"`
}

// declaredPrefix begins the comment that has the declarations, after the statements of [Publication.Show].
// So they change in the same step as the views, whatever file a reader has.
const declaredPrefix = "-- declarations "

// Append adds the declarations to the statements of a publication, if there are any.
func (d *Declarations) Append(show []string) []string {
	if d.Edition == 0 {
		return show
	}
	text, _ := json.Marshal(d) // these types can't fail
	return append(show, declaredPrefix+string(text))
}

// WithoutDeclarations undoes [Declarations.Append].
func WithoutDeclarations(show []string) []string {
	if n := len(show) - 1; n >= 0 && strings.HasPrefix(show[n], declaredPrefix) {
		return show[:n]
	}
	return show
}

// StoredDeclarations returns what [Declarations.Append] has added, or nil.
func StoredDeclarations(show []string) (d *Declarations) {
	n := len(WithoutDeclarations(show))
	if n == len(show) || json.Unmarshal([]byte(show[n][len(declaredPrefix):]), &d) != nil {
		return nil
	}
	return d
}
