package registry

import (
	"slices"

	"github.com/waltz-log/waltz/internal/base/shape"
	"github.com/waltz-log/waltz/internal/servicestate/gotype"
)

// GoTypes are the Go types of a field or a kind. Each transaction that the tables have applied fits
// one of them, so a program whose type reads them all can decode the log. If there are none, the
// types are unknown: older releases don't record them, and drop them when they store the metadata.
type GoTypes []string

// Undecodable is a transaction that a program can't decode, or only with loss.
type Undecodable struct {
	Err error // names the transaction and the reason
	// Own means that the service itself has appended it, so it was valid.
	Own bool
}

// doubt says why a program may be unable to decode the transactions of a kind.
type doubt int

const (
	noDoubt    doubt = iota
	unrecorded       // an earlier type is not recorded
	narrowed         // a type does not read all that an earlier one did
)

// doubt compares a Go type with g. sameJSON says that its type in JSON is the recorded one.
func (g GoTypes) doubt(goType string, sameJSON bool) doubt {
	switch {
	case len(g) == 0 && (!sameJSON || !shape.ReadsAny(goType)):
		return unrecorded
	case slices.ContainsFunc(g, func(earlier string) bool { return !gotype.Reads(goType, earlier) }):
		return narrowed
	}
	return noDoubt
}

// doubt compares the Go types of a kind with the recorded ones.
func (a *admission) doubt(k *Declared, was *Kind) doubt {
	if !a.Applied || !hasPast(was.State) {
		return noDoubt
	}
	worst := was.GoTypes.doubt(k.GoType, was.Fields != nil || len(k.Fields) == 0)
	for _, f := range k.Fields {
		if part := was.field(f.Path); part != nil && hasPast(part.State) {
			worst = max(worst, part.GoTypes.doubt(f.GoType, part.Type == f.Type))
		}
	}
	return worst
}

// decodable checks that the program can decode the transactions of a kind, as a rebuild must.
func (a *admission) decodable(k *Declared, d doubt) {
	if d == noDoubt || a.Undecodable == nil {
		return
	}
	if found := a.Undecodable(k.Header); found != nil {
		// Another program's transaction may never have been valid, unless a type has changed since.
		a.object(found.Own || d == narrowed, "the kind %q can't read a transaction in the log, so the tables could not be rebuilt: %v: keep the earlier type of the field, and add another field; or let an UnmarshalJSON method read both forms", k.Name, found.Err)
	}
	a.checked = append(a.checked, k)
}

// hasPast reports whether the tables may have passed transactions with a part.
func hasPast(s State) bool { return s != declared && s != withdrawn }

// recordChecked records the Go types of the kinds for which the log was searched.
func (a *admission) recordChecked() {
	for _, k := range a.checked {
		was := a.Kinds[k.Header]
		was.GoTypes = GoTypes{k.GoType}
		for _, f := range k.Fields {
			was.field(f.Path).GoTypes = GoTypes{f.GoType}
		}
	}
}

// decoded records that a Go type has decoded transactions. state is that of its part before them.
func (p *Passage) decoded(types *GoTypes, state State, goType string) {
	if len(*types) == 0 && hasPast(state) {
		return // those of earlier transactions are unknown
	}
	if !slices.ContainsFunc(*types, func(known string) bool { return gotype.Reads(known, goType) }) {
		*types = append(*types, goType)
		p.Changed = true
	}
}
