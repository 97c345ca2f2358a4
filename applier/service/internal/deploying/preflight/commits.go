package preflight

import (
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
)

// checkCommits names the kinds that the service has been committing, and that the release's Commits lacks. It only
// warns, because that is also how a service hands a kind over to another one.
func checkCommits(_ context.Context, f *inspection) error {
	if f.Peers.Catalog == nil {
		return nil
	}

	s := f.Peers.Catalog.Entry(f.Name)
	for _, k := range f.Program.Kinds {
		mayCommit := func(b *contract.Build) bool { return b.Kind(k.Header) != nil && !b.Kind(k.Header).ReadOnly }
		committed := slices.Contains(s.Writes, contract.Use{Kind: k.Header})
		if k.Unlisted && committed && slices.ContainsFunc(s.Builds, mayCommit) {
			const text = "the service has been committing the kind %q, and Commits lacks it, so each decision that puts it and each effect that returns it would fail: " +
				"add the kind to Commits, unless the service no longer commits it"
			f.found.Add(findings.Warning, findings.Kind, k.Name, fmt.Sprintf(text, k.Name))
		}
	}
	return nil
}
