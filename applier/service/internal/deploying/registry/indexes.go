package registry

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/waltz"
)

// An index that decisions read has two states:
//
//	         its fill ends, or its table is new
//	filling ───────────────────────────────────► complete
//	        ◄───────────────────────────────────
//	         a release or an operator removes it
//
// A complete index is a used part of each kind that changes its table. So programs of every release
// stop before they write the table without the entries. Until then they run as before.
//
// Record.Indexes has only the progress of work. Earlier releases erase it when they store the
// record, and the work then begins again.

// Index is an index of a program.
type Index struct {
	Name    string // such as users.email
	Shape   string
	Feature string // of the fence
}

func (ix Index) id() string { return Subject{Sort: lookup, Name: ix.Name}.ID() }

func (ix Index) tableID() string {
	table, _, _ := strings.Cut(ix.Name, ".")
	return Subject{Sort: Kept, Name: table}.ID()
}

// Progress is the work on the entries of one index.
type Progress struct {
	Fill     *Fill  `json:"fill,omitempty"`
	SealedBy string `json:"sealedBy,omitempty"` // the build whose fill has completed the index
	Swept    bool   `json:"swept,omitempty"`    // the index has no superfluous entry
	Removed  bool   `json:"removed,omitempty"`  // its entries wait to be deleted
}

// Fill is how far an index is filled. Each row up to After has its entry, unless a transaction above
// From or one of the Letters has changed it.
type Fill struct {
	Build   string                         `json:"build"` // of the program whose function gives the entries
	Rows    int64                          `json:"rows"`  // that were scanned
	After   []byte                         `json:"after"` // the key of the last one
	Scanned bool                           `json:"scanned,omitempty"`
	From    []waltz.ID                     `json:"from"` // for each partition
	Letters map[waltz.Partition][]waltz.ID `json:"letters,omitempty"`
}

// Progress returns the progress of an index, which is zero if the record has none.
func (r *Record) Progress(name string) Progress { return r.Indexes[name] }

// SetProgress stores the progress of an index.
func (r *Record) SetProgress(name string, p Progress) {
	if p == (Progress{}) {
		delete(r.Indexes, name)
	} else {
		put(&r.Indexes, name, p)
	}
}

// Complete reports whether every row has its entry in an index.
func (r *Record) Complete(ix Index) (complete bool) {
	id := ix.id()
	table := ix.tableID()
	for _, k := range r.Kinds {
		if k.Changes[table] == nil {
			continue
		}
		if part := k.Changes[id]; part == nil || part.State != used || part.Lock != ix.Feature {
			return false
		}
		complete = true
	}
	return complete
}

// Guarded returns the indexes without which no program may write their tables.
func (r *Record) Guarded() []Index {
	all := map[string]Index{}
	for _, k := range r.Kinds {
		for id, part := range k.Changes {
			if sort, name := split(id); sort == lookup {
				all[name] = Index{Name: name, Shape: part.Type, Feature: part.Lock}
			}
		}
	}
	return slices.SortedFunc(maps.Values(all), func(a, b Index) int { return strings.Compare(a.Name, b.Name) })
}

// Seal records that an index is complete, which stops the programs without it.
func (r *Record) Seal(ix Index) {
	r.guard(ix)
	delete(r.Indexes, ix.Name)
}

func (r *Record) guard(ix Index) {
	for _, k := range r.Kinds {
		if k.Changes[ix.tableID()] != nil {
			k.Changes[ix.id()] = &Part{State: used, Type: ix.Shape, Lock: ix.Feature, Guards: true}
		}
	}
}

// Unseal lets programs without an index write its table.
func (r *Record) Unseal(ix Index) {
	for _, k := range r.Kinds {
		delete(k.Changes, ix.id())
	}
}

// ForgetEntries records that no index has entries.
func (r *Record) ForgetEntries() {
	for _, ix := range r.Guarded() {
		r.Unseal(ix)
	}
	r.Indexes = nil
}

// indexes guards the new kinds of indexes that were complete before the start. An index of a table
// that is about to be created is complete at once.
func (a *admission) indexes(complete []Index) {
	for _, ix := range complete {
		a.guard(ix)
	}
	for _, ix := range a.program.Indexes {
		table, _, _ := strings.Cut(ix.Name, ".")
		taken := slices.ContainsFunc(complete, func(other Index) bool { return other.Name == ix.Name })
		if !a.Tables[table].Made && !taken {
			a.Seal(ix)
		}
	}
}

// checkIndex returns an error if the program would write a table without an index's entries.
func (p *Program) checkIndex(name string, part *Part) error {
	if slices.ContainsFunc(p.Indexes, func(ix Index) bool { return ix.Name == name && ix.Feature == part.Lock }) {
		return nil
	}
	return fmt.Errorf("this instance does not have the index %s (%s), and would leave it incomplete: %w", name, part.Type, ErrOutdated)
}
