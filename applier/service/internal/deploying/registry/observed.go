package registry

import (
	"bytes"
	"encoding/json"
	"errors"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/waltz"
)

// ErrBusy means that the locks of the metadata were not free in time, so that nothing was stored.
var ErrBusy = errors.New("the deploy metadata is busy")

// Observed is what instances have learnt from requests, because no declaration shows it. It may be
// incomplete: releases before 0.5.0 drop it when they store the record.
type Observed struct {
	// Patterns are the routes with wildcards, as idempotency keys contain them.
	Patterns []string `json:"patterns,omitempty"`
	// Violations has the message of each rule that a decision has broken, with the last date. Only earlier releases
	// of Waltz have written it, because they let such a decision commit.
	Violations map[string]string `json:"violations,omitempty"`
	// KindsChecked means that a start has found no skipped kind that would block a rebuild.
	KindsChecked bool `json:"kinds_checked,omitempty"`
	// HasPeers means that another service or database has published its declarations on the log.
	HasPeers bool `json:"has_peers,omitempty"`
	// Database is the same in all versions. Releases before 0.7.0 drop it, and running instances store it again.
	Database contract.Identity `json:"database,omitzero"`
	// Places are where instances with a site have found the database. Releases before 0.8.0 drop them.
	Places []string `json:"places,omitempty"`
}

// Clone returns a copy that shares nothing.
func (o *Observed) Clone() (copied Observed) {
	_ = json.Unmarshal(o.marshal(), &copied) // it reads its own form
	return copied
}

// Equal reports whether both have the same stored form.
func (o *Observed) Equal(other *Observed) bool { return bytes.Equal(o.marshal(), other.marshal()) }

func (o *Observed) marshal() []byte {
	text, _ := json.Marshal(o) // its types can't fail
	return text
}

// AddPatterns records the patterns that are new.
func (o *Observed) AddPatterns(patterns ...string) {
	o.Patterns = xslices.AppendNew(o.Patterns, patterns...)
}

// Skipped returns the kinds whose transactions the tables have skipped. If complete is false, there may be others.
func (r *Record) Skipped() (kinds []waltz.Header, complete bool) {
	for h, k := range r.Kinds {
		if k.State == skipped {
			kinds = append(kinds, h)
		}
	}
	return kinds, r.Format > 0 && !r.Partial
}
