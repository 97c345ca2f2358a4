package registry

import (
	"errors"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/waltz"
)

// CheckSuccessor returns why a program of another Version could not build its tables from the transactions that
// these tables have, or could not decide beside their release, and the kinds concerned. A new version may stop
// following a kind. CheckSuccessor changes the record, which must not be stored.
func (r *Record) CheckSuccessor(p *Program, s Start) (kinds []waltz.Header, _ error) {
	a := &admission{Record: r, Start: s, program: p, rebuilding: true}
	for _, h := range slices.Sorted(maps.Keys(r.Kinds)) {
		was := r.Kinds[h]
		if !was.DecidedOn() || p.Ignored[h] {
			continue
		}
		refused := len(a.refusals)
		if k := p.Kind(h); k == nil {
			a.missingKind(was)
		} else if !k.Follows {
			a.kind(k)
		}
		if len(a.refusals) > refused {
			kinds = append(kinds, h)
		}
	}
	return kinds, errors.Join(a.refusals...)
}

// DecidedOn reports whether the tables have transactions of a kind, and don't only follow it. k may be nil.
func (k *Kind) DecidedOn() bool {
	if k == nil {
		return false
	}
	for _, part := range k.Changes {
		if part.Type == Followed {
			return false
		}
	}
	return k.State == used
}

func (a *admission) missingKind(was *Kind) {
	a.about(findings.Kind, was.Name)
	a.refuse("the kind %q is missing: this service has had it, and the tables have such transactions: declare it under its old name, or leave it out on purpose with Ignore(%[1]q)", was.Name)
}

// Declares reports whether a program that has started on the tables has a kind, and has not been rolled back. If
// path is not "", the kind must have that field.
func (k *Kind) Declares(path string) bool {
	if k == nil || k.State == skipped || k.State == withdrawn {
		return false
	}
	if path == "" || k.State == inherited && k.Fields == nil {
		return true
	}
	part := k.field(path)
	return part != nil && part.State != skipped && part.State != withdrawn
}
