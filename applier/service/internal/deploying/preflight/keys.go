package preflight

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/running/extension"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/waltz"
)

// checkKeys lets package personal check what the release would do to the keys of personal data.
func checkKeys(ctx context.Context, f *inspection) error {
	r := extension.Release{
		Found: f.found, Catalog: cmp.Or(f.Peers.Catalog, &contract.Catalog{}), Planning: f.planning, Effects: map[waltz.Header][]string{},
		Judge: func(_ context.Context, c waltz.Committed) (any, error) { return f.decoder.Accepted(c) }, Scanned: f.joined.keys,
	}
	for _, one := range f.Reactions {
		if one.Effect {
			r.Effects[one.Header] = append(r.Effects[one.Header], one.Name)
		}
	}

	// At a start, a finding would stay among the risks, even after another service's deploy has ended it.
	r.Warn = func(text string) { f.Logger.Once("keys", text, text) }
	if f.planning {
		r.Warn = func(text string) { f.found.Add(findings.Warning, findings.Service, f.Name, text) }
	}

	if f.Extension.Review != nil {
		return f.Extension.Review(ctx, r)
	}
	if !f.Migrating { // a migration has no review, even with personal.Keys
		checkDroppedKeys(f, r.Catalog)
	}
	return nil
}

// checkDroppedKeys refuses a release without personal.Keys that has a kind which has erased people.
func checkDroppedKeys(f *inspection, catalog *contract.Catalog) {
	var erasing []string
	for _, b := range catalog.Entry(f.Name).Builds {
		if b.Served && b.Keys != nil {
			erasing = append(erasing, b.Keys.Erasing[b.Keys.Realm]...)
		}
	}
	k := xslices.Find(f.Program.Kinds, func(k *model.Kind) bool { return slices.Contains(erasing, k.Name) })
	if k == nil {
		return
	}

	err := fmt.Errorf("the release lacks personal.Keys, so the kind %q no longer erases anybody: keep that declaration; if no kind shall erase, declare personal.Keys() without arguments", k.Name)
	if f.Peers.Restarts && !f.planning { // it may be a rollback to the release before the keys
		f.Logger.Raise("keys", err.Error())
	} else {
		f.found.Refuse(findings.Service, f.Name, err)
	}
}

// collectErasures spares checkKeys the part of the log that other checks read.
func (f *inspection) collectErasures() {
	ends := map[waltz.Partition]waltz.ID{}
	for _, p := range f.partitions() {
		ends[p] = math.MaxInt64
	}

	scanned := &f.joined.keys
	scanned.Next = f.scan.Join(ends, func(c *waltz.Committed) error {
		if slices.Contains(f.Extension.Erasing, c.Header) {
			scanned.Erasures = append(scanned.Erasures, c.Clone())
		}
		return nil
	}).Next
}

// recheckKeys also sees the events that the serving release has committed since Open.
// A destroyed key is lost forever.
func recheckKeys(ctx context.Context, c *openInstance) error {
	if c.Extension.Review == nil {
		return nil
	}
	return c.repeat(ctx, check{stored: checkKeys})
}
