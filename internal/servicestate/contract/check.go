package contract

import (
	"cmp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
)

// pairs returns a build with each build of another service, in both roles.
func (c *Catalog) pairs(b *Build) (all []pair) {
	for _, other := range c.Others(b.Service) {
		all = append(all, pair{b, other}, pair{other, b})
	}
	return all
}

// entry returns a service, or an empty entry.
func (c *Catalog) entry(name string) *Service { return cmp.Or(c.Service(name), &Service{}) }

// conflictsOf returns the conflicts of some builds with the other services, given the recorded uses.
func (c *Catalog) conflictsOf(builds ...*Build) (all []Conflict) {
	for _, b := range builds {
		for _, p := range c.pairs(b) {
			all = slices.Concat(all, p.ofDeclarations(), p.ofUses(c.entry(p.writer.Service).Writes))
		}
	}
	return all
}

// Conflicts returns the conflicts that exist already.
func (c *Catalog) Conflicts() []Conflict { return distinct(c.conflictsOf(c.Others("")...)) }

// tolerable returns the keys of the conflicts that a newcomer may bring.
func (c *Catalog) tolerable(b *Build) (keys []string) {
	for _, p := range c.pairs(b) {
		for _, conflict := range p.possible() {
			if !conflict.Certain {
				keys = xslices.AppendNew(keys, conflict.key())
			}
		}
	}
	return keys
}

// tolerates reports whether two services have had a conflict since they met, or its column differs already.
func (c *Catalog) tolerates(conflict Conflict, existing []Conflict) bool {
	tolerated := slices.Concat(c.entry(conflict.Writer).Tolerated, c.entry(conflict.Reader).Tolerated)
	if !conflict.Certain && slices.Contains(tolerated, conflict.key()) {
		return true
	}

	return conflict.Column != "" && slices.ContainsFunc(existing, func(old Conflict) bool {
		// After a Before, services may correct the column one by one, but must not add to the harm.
		differs := old.Sort != Earlier || conflict.Sort == OtherResult
		return differs && old.Column == conflict.Column && old.involves(conflict.Writer) && old.involves(conflict.Reader)
	})
}

// Verdict is the result of [Catalog.Admit].
type Verdict struct {
	Refused  []Conflict
	Existing []Conflict // the build may start in spite of these
	Waits    []Conflict // transactions with such a part will be refused
}

// Candidate is a build that is about to serve.
type Candidate struct {
	*Build
	// Veteran means that the service has served on this log, though perhaps without publishing anything.
	Veteran bool
	// Rewritten has the columns for which its functions give other values than the serving tables have.
	Rewritten []string
}

// Admit judges a candidate. It changes nothing, so call [Catalog.SignOn] in the same [Update].
func (c *Catalog) Admit(b Candidate) (v Verdict) {
	s := c.Service(b.Service)
	existing := c.conflictsOf(c.entry(b.Service).Builds...)

	accepts := func(conflict Conflict) bool {
		if s == nil {
			return b.Veteran || !conflict.Certain
		}
		exists := slices.ContainsFunc(existing, func(old Conflict) bool { return old.key() == conflict.key() })
		return c.Listed(b.Build) != nil || exists || c.tolerates(conflict, existing) || s.mayHaveHad(conflict)
	}
	for _, conflict := range c.conflictsOf(b.Build) {
		if accepts(conflict) {
			v.Existing = append(v.Existing, conflict)
		} else {
			v.Refused = append(v.Refused, conflict)
		}
	}

	// This evidence is less exact, and would only repeat a refusal.
	if len(v.Refused) == 0 {
		v.Refused = slices.DeleteFunc(c.ofEdits(b), accepts)
	}

	for _, p := range c.pairs(b.Build) {
		for _, conflict := range p.possible() {
			named := slices.ContainsFunc(slices.Concat(v.Refused, v.Existing), func(o Conflict) bool { return o.key() == conflict.key() })
			ownField := conflict.Sort == SkippedField && conflict.Certain
			if !named && !ownField && (conflict.Certain || s != nil && !c.tolerates(conflict, nil)) {
				v.Waits = append(v.Waits, conflict)
			}
		}
	}
	return Verdict{distinct(v.Refused), distinct(v.Existing), distinct(v.Waits)}
}

// mayHaveHad reports whether only a sample shows a conflict, and the service was stopped before it could see that sample.
func (s *Service) mayHaveHad(conflict Conflict) bool {
	sampled := func(b *Build) bool { return b.Samples[conflict.chain] != nil }
	declares := func(b *Build) bool {
		return slices.ContainsFunc(b.Kinds, func(k *Kind) bool { return k.Name == conflict.Kind && len(k.Changes) > 0 })
	}
	return conflict.chain != "" && slices.ContainsFunc(s.Builds, declares) && !slices.ContainsFunc(s.Builds, sampled)
}

// ofEdits returns the conflicts that follow from what a candidate changes: a new Before, other values for the past,
// and the skipping of a transaction that another service waits to commit.
func (c *Catalog) ofEdits(b Candidate) (all []Conflict) {
	for _, other := range c.Others(b.Service) {
		p := pair{b.Build, other}
		for _, k := range b.Kinds {
			had := func(old *Build) bool { return old.Kind(k.Header) != nil && old.Kind(k.Header).Before >= k.Before }
			if k.Before > 0 && !slices.ContainsFunc(c.entry(b.Service).Builds, had) {
				all = append(all, p.ofNewBefore(k)...)
			}
		}

		for _, column := range b.Rewritten {
			dot := strings.LastIndexByte(column, '.')
			all = append(all, p.drift(p.conflict(OtherResult, &Kind{}, column, true), column[:dot], column[dot+1:])...)
		}

		waits := c.entry(other.Service).Waits
		for _, conflict := range (pair{other, b.Build}).ofUses(waits) {
			blocks := func(old *Build) bool { return slices.Contains(pair{other, old}.ofUses(waits), conflict) }
			if conflict.Column != "" && !slices.ContainsFunc(c.entry(b.Service).Builds, blocks) {
				all = append(all, conflict)
			}
		}
	}
	return all
}

// Rollback returns why the last build with some terms of the fence would be refused, if that build is known.
func (c *Catalog) Rollback(service string, to *fence.Terms) []Conflict {
	b := xslices.Find(c.entry(service).Former, func(b *Build) bool { return b.Terms.Same(to) })
	if b == nil {
		return nil
	}
	return c.Admit(Candidate{Build: b}).Refused
}
