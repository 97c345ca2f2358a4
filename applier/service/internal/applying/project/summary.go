package project

import (
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/base/shape"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/waltz"
)

// kindSummary collects what the transactions of one kind in a batch have.
type kindSummary struct {
	registry.Seen
	found   shape.Found
	unknown shape.Paths
	whole   bool // one has all fields of this program
}

// summarize returns what the transactions of each kind have, in the order in which the kinds appear.
func (p *Projector) summarize(batch []*model.Transaction) (all []*registry.Seen) {
	kinds := map[waltz.Header]*kindSummary{}
	for _, t := range batch {
		c := &t.Committed
		k := kinds[c.Header]
		if k == nil {
			k = &kindSummary{Seen: registry.Seen{Header: c.Header, Partition: c.Partition, Own: waltz.None}}
			k.Has = func(field int) bool { return k.whole || k.found.Has(field) }
			kinds[c.Header] = k
			all = append(all, &k.Seen)
		}
		if t.Kind == nil {
			k.Horizon = k.Horizon || c.Header == horizon.Header && p.Signature.Own(c)
			continue
		}
		k.found.Add(&t.Found)
		k.unknown.Add(t.Found.Unknown...)
		k.Unknown = k.unknown.List
		for _, path := range t.Found.Unknown {
			if c.Took(model.OwnFieldLock(path)) {
				k.Skippable = xslices.AppendNew(k.Skippable, path)
			}
		}
		placed := p.Partitions > 1 && len(t.Entities)+len(t.Writes) > 0
		if k.Own == waltz.None && (placed || t.Kind.Shape.HasDecoder) && p.Signature.Own(c) {
			k.Own = c.ID
		}
		if !t.Kind.JSON {
			same := c.Took(t.Kind.FieldsLock())
			k.whole = k.whole || same
			k.Unsure = k.Unsure || !same && !p.Signature.Own(c)
		}
	}
	return all
}
