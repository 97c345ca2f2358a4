package samples

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/replay"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/waltz"
)

// Sampler computes the samples that a build publishes for other services. All services evaluate the same chains,
// each with its own functions and its own fence. It is not safe for concurrent use.
type Sampler struct {
	Release
	Set     partset.Set
	TermsOf func(context.Context, *waltz.Committed) (*fence.Terms, error)

	tried  map[string]bool // of the published chains
	counts map[string]int  // of the samples, by the names of kinds and by classes
}

// perClassMax is how many chains are published whose transactions have the same fields and effects.
const perClassMax = 3

func (c chain) String() string {
	return xslices.Join(c, " ", func(l *link) string { return l.Position.String() })
}

// Chains returns the chains of the stored samples.
func Chains(stored *registry.Functions) (all []string) {
	for _, header := range slices.Sorted(maps.Keys(stored.Samples)) {
		for _, s := range xslices.Map(stored.Samples[header], parseSample) {
			if s != nil {
				all = append(all, xslices.Join(s.steps, " ", func(st step) string { return st.String() }))
			}
		}
	}
	return all
}

// Sample evaluates the published chains that are new to it, and those offered chains that show something new.
// Only with cold does it read the log's archive. After an error, it still returns what it could read.
func (s *Sampler) Sample(ctx context.Context, published, offered []string, cold bool) (map[string]*contract.Sample, error) {
	if s.tried == nil {
		s.tried = map[string]bool{}
		s.counts = map[string]int{}
	}

	names := slices.DeleteFunc(slices.Concat(published, offered), func(name string) bool { return s.tried[name] })
	wanted := map[waltz.Partition][]waltz.ID{}
	for _, at := range positionsOf(strings.Join(names, " ")) {
		if s.Set.Has(at.Partition) && len(s.Program.Tables) > 0 {
			wanted[at.Partition] = append(wanted[at.Partition], at.ID)
		}
	}

	s.cold = cold
	found, unread := s.fetchAll(ctx, wanted)
	if cold && errors.Is(unread, waltz.ErrTrimmed) { // the archive has a hole
		return s.Sample(ctx, published, offered, false)
	}

	all := map[string]*contract.Sample{}
	for _, name := range names {
		c, err := s.ownChain(ctx, name, found)
		if err != nil {
			return all, err
		}

		needed := slices.Contains(published, name)
		if sample, class := c.published(); sample != nil && !s.tried[name] && s.count(c.last().kind.Name, class, needed) {
			all[name] = sample
		}
		if all[name] != nil || needed && unread == nil {
			s.tried[name] = true
		}
	}
	return all, unread
}

// count counts a sample, unless it is not needed and there are enough like it.
func (s *Sampler) count(kind, class string, needed bool) bool {
	if !needed && (s.counts[class] >= perClassMax || s.counts[kind] >= perKindMax) {
		return false
	}
	s.counts[class]++
	s.counts[kind]++
	return true
}

func positionsOf(text string) (all []replay.Position) {
	for field := range strings.FieldsSeq(text) {
		var at replay.Position
		if _, err := fmt.Sscanf(field, "%d:%d", &at.Partition, &at.ID); err == nil {
			all = append(all, at)
		}
	}
	return all
}

// ownChain returns a chain without the kinds that the program skips. It is nil if the last kind is one of those.
func (s *Sampler) ownChain(ctx context.Context, name string, found map[replay.Position]*waltz.Committed) (all chain, err error) {
	var k *model.Kind
	for _, at := range positionsOf(name) {
		c := found[at]
		if c == nil {
			return nil, nil
		}
		if k = s.Program.ByHeader[c.Header]; k == nil {
			continue
		}

		terms := &fence.Terms{}
		if len(k.Rules) > 0 {
			if terms, err = s.TermsOf(ctx, c); err != nil {
				return nil, err
			}
		}
		all = append(all, newLink(k, terms.Number, c))
	}

	if k == nil || k.Follows || !k.ChangesTables() {
		return nil, nil
	}
	return all, nil
}
