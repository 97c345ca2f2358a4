package sinks

import (
	"cmp"
	"context"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/sinks/internal/unseen"
)

// codeSpelling is the code of a kind or a field that the log contradicts.
const codeSpelling = "SINK092"

// describedLog is a log that knows what its writers have declared, as a waltz.Client does.
type describedLog interface {
	applier.Log
	namedLog
	contract.Log
}

// checkSpelling refuses a new version if the log contradicts one of its names.
func (s *spec) checkSpelling(ctx context.Context, log applier.Log, set partset.Set) error {
	log = unshared(log)
	if _, is := log.(describedLog); !is {
		return nil
	}
	start, err := s.start.marks(ctx, log, set)
	if err != nil {
		return err
	}

	tally := s.newTally(ctx, log, set.In(log.Partitions()), start)
	if err := tally.Read(ctx); err != nil {
		return err
	}
	found, err := s.misspelled(ctx, tally)
	if err == nil && len(found) > 0 {
		return Mistakes(found)
	}
	return err
}

// newTally returns a tally for a version that begins at some marks. Without the log's metadata, only its events count.
func (s *spec) newTally(ctx context.Context, log applier.Log, set partset.Set, start []int64) *unseen.Tally {
	o := unseen.Options{Sink: s.rules, Coverage: *s.coverage(), Log: log, Set: set, Start: start, Services: new(contract.Catalog)}
	o.Rare = xslices.Map(s.file.Source.Rare, func(name yamlfile.Text) string { return name.Value })

	if described, is := log.(describedLog); is {
		ctx, cancel := context.WithTimeout(ctx, declaredWait)
		defer cancel()
		o.Kinds = declaredKinds(ctx, described)
		if catalog, err := contract.Load(ctx, described); err == nil {
			o.Services = catalog
		}
	}
	return unseen.New(o)
}

// misspelled returns the contradictions of a tally, at their kinds in the file.
func (s *spec) misspelled(ctx context.Context, tally *unseen.Tally) ([]Mistake, error) {
	all, err := tally.Contradictions(ctx)
	list := mistake.In(s.path, s.text)
	for _, c := range all {
		at := s.file.Source.At
		for _, kind := range s.file.Source.Kinds {
			if kind.Key == c.Kind {
				at = kind.At
			}
		}
		list.Add(at, codeSpelling, "%s, or add %q to source.rare", c.Text, cmp.Or(c.Field, c.Kind))
	}
	return list.All(), err
}
