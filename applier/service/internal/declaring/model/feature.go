package model

import (
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/waltz"
)

// Feature returns what the terms of the fence have if all writers must take the locks of the index.
func (ix *Index) Feature() string { return fence.IndexFeature(string(ix.Subject.LockName), ix.Shape) }

// EntriesMarker returns the lock with which a transaction says that its writer takes the locks of
// indexes, and so changes the table of entries. It is not counted like the other markers.
func EntriesMarker() waltz.LockID { return Marker("waltz_index_entries") }

// Recorded returns the index as the deploy metadata describes it.
func (ix *Index) Recorded() registry.Index {
	return registry.Index{Name: ix.String(), Shape: ix.Shape, Feature: ix.Feature()}
}

// Indexes returns the indexes that decisions can read, of all tables.
func (p *Program) Indexes() (all []*Index) {
	for _, t := range p.Tables {
		all = append(all, t.Lookups...)
	}
	return all
}
