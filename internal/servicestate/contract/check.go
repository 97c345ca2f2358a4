package contract

import (
	"cmp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/shape"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
)

// peers returns the builds of the other services that have a partition in common with a build.
func (c *Catalog) peers(b *Build) []*Build {
	return slices.DeleteFunc(c.Others(b.Service), func(other *Build) bool {
		return !overlap(b.Partitions, other.Partitions)
	})
}

// pairs returns a build with each of its peers, in both roles.
func (c *Catalog) pairs(b *Build) (all []pair) {
	for _, other := range c.peers(b) {
		all = append(all, pair{b, other}, pair{other, b})
	}
	return all
}

// Entry returns a service, or an empty entry.
func (c *Catalog) Entry(name string) *Service { return cmp.Or(c.Service(name), &Service{}) }

// conflictsOf returns the conflicts of some builds with the other services, given the recorded uses.
func (c *Catalog) conflictsOf(builds ...*Build) (all []Conflict) {
	for _, b := range builds {
		for _, p := range c.pairs(b) {
			writes := c.Entry(p.writer.Service).Writes
			all = slices.Concat(all, p.ofDeclarations(), p.ofUses(writes), p.ofRemovedFields(writes), c.ofUnwrittenFields(p))
			if p.writer.ListsCommits {
				all = slices.Concat(all, p.ofFormerKinds(writes), p.ofRemovedFields(c.filledFields()))
			}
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
			uncertain := !conflict.Certain || conflict.Sort == MissingIndex // only some changes certainly need an index
			if uncertain && conflict.excusable() && !c.skipsSinceDeploy(p, conflict) {
				keys = xslices.AppendNew(keys, conflict.key())
			}
		}
	}
	return keys
}

// skipsSinceDeploy reports whether the reader has begun to skip a part on this log, so that it has not always done so.
func (c *Catalog) skipsSinceDeploy(p pair, conflict Conflict) bool {
	s := c.Service(conflict.Reader)
	if s == nil {
		return false
	}

	k := p.writer.kindNamed(conflict.Kind)
	fields, known := s.FirstSkips[k.Header]
	return conflict.Sort == SkippedKind && !known || conflict.Sort == SkippedField && !shape.Covers(fields, conflict.Part)
}

// tolerates reports whether two services have had a conflict since they met, or its column differs already.
func (c *Catalog) tolerates(conflict Conflict, existing []Conflict) bool {
	tolerated := slices.Concat(c.Entry(conflict.Writer).Tolerated, c.Entry(conflict.Reader).Tolerated)
	guessedWrongly := conflict.lacksLocks() && !conflict.excusable() && !conflict.among(existing)
	if !conflict.Certain && !guessedWrongly && slices.Contains(tolerated, conflict.key()) {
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
	Guesses  []Conflict // these matter only if the writer begins to commit the kind
}

// Candidate is a build that is about to serve.
type Candidate struct {
	*Build
	// Veteran means that the service has served on this log, though perhaps without publishing anything.
	Veteran bool
	// New means that the build is known not to have served. Only such a build is refused for what it or others read.
	New bool
	// Rewritten has the columns for which its functions give other values than the serving tables have.
	Rewritten []string
}

// Admit judges a candidate. It changes nothing, so call [Catalog.SignOn] in the same [Update].
func (c *Catalog) Admit(b Candidate) (v Verdict) {
	s := c.Service(b.Service)
	existing := c.conflictsOf(c.Entry(b.Service).Builds...)

	accepts := func(conflict Conflict) bool {
		switch {
		case conflict.follower && conflict.Writer == b.Service:
			return true
		case conflict.Sort == RemovedField && !b.New:
			return true
		case conflict.Sort == UnwrittenField:
			return !b.New
		case s == nil:
			return b.Veteran || !conflict.Certain && conflict.excusable()
		}
		exists := conflict.among(existing)
		returns := s.Retired && slices.Contains(s.Suspended, conflict.key())
		return c.Listed(b.Build) != nil || exists || returns || c.tolerates(conflict, existing) || s.mayHaveHad(conflict) || c.repairs(b.Build, conflict)
	}
	for _, conflict := range c.conflictsOf(b.Build) {
		if accepts(conflict) {
			v.Existing = append(v.Existing, conflict)
		} else {
			v.Refused = append(v.Refused, conflict)
		}
	}

	foreseen := c.foreseeable(c.Entry(b.Service).Builds...)
	for _, conflict := range slices.Concat(c.foreseeable(b.Build), c.ofFieldChanges(b.Build)) {
		if !b.New || conflict.among(foreseen) || accepts(conflict) {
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
		c.addPossible(&v, p, s == nil)
	}
	return Verdict{distinct(v.Refused), distinct(v.Existing), distinct(v.Waits), distinct(v.Guesses)}
}

// mayHaveHad reports whether only samples show a conflict, and the service was stopped before it had any.
func (s *Service) mayHaveHad(conflict Conflict) bool {
	unsampled := func(b *Build) bool { return len(b.Samples) == 0 && len(b.Instances) == 0 }
	return conflict.Sort == OtherResult && !conflict.Certain && slices.ContainsFunc(s.Builds, unsampled)
}

// ofEdits returns the conflicts that follow from what a candidate changes: a new Before, other values for the past,
// and a kind or field that it begins to skip.
func (c *Catalog) ofEdits(b Candidate) (all []Conflict) {
	before := c.Entry(b.Service).latest()
	for _, other := range c.peers(b.Build) {
		p := pair{b.Build, other}
		for _, k := range b.Kinds {
			had := func(old *Build) bool { return old.Kind(k.Header) != nil && old.Kind(k.Header).Before >= k.Before }
			if k.Before > 0 && !slices.ContainsFunc(before, had) {
				all = append(all, p.ofNewBefore(k)...)
			}
		}

		for _, column := range b.Rewritten {
			dot := strings.LastIndexByte(column, '.')
			all = append(all, p.drift(p.conflict(OtherResult, &Kind{}, column, true), column[:dot], column[dot+1:])...)
		}

		for _, conflict := range c.skips(pair{other, b.Build}) {
			had := func(old *Build) bool { return conflict.among(c.skips(pair{other, old})) }
			if !slices.ContainsFunc(before, had) {
				all = append(all, conflict)
			}
		}
	}
	return all
}

// skips returns what the reader skips, although it would change a shared column once the writer may use it.
func (c *Catalog) skips(p pair) []Conflict {
	refused := p.ofUses(c.Entry(p.writer.Service).Waits)
	deliberate := slices.DeleteFunc(refused, func(conflict Conflict) bool { return conflict.Column == "" || conflict.Certain })
	return append(p.skippedKinds(), deliberate...)
}

// Rollback returns why the last build with some terms of the fence would be refused, if that build is known.
func (c *Catalog) Rollback(service string, to *fence.Terms) []Conflict {
	b := xslices.Find(c.Entry(service).Former, func(b *Build) bool { return b.Terms.Same(to) })
	if b == nil {
		return nil
	}
	return c.Admit(Candidate{Build: b}).Refused
}
