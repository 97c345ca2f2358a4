package preflight

import (
	"context"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/release"
)

// wayBack says how the serving release can return after the checked release has taken over.
type wayBack struct {
	command []string // nil if the fence does not move
	until   []string // the parts whose first use closes the way
	known   bool     // the metadata has the serving release, so until is complete
}

// wayBack applies the rules of waltz service fence in advance. f.serving must not be nil.
func (f *inspection) wayBack(ctx context.Context) (way wayBack, _ error) {
	h, err := f.history(ctx, f.Set.First())
	if err != nil {
		return way, err
	}
	if h.Standing(&f.Terms) == fence.Raising {
		raised := &fence.History{Entries: slices.Concat(h.Entries, []fence.Entry{{Terms: f.Terms}})}
		way.command = fence.TargetFor(h.Current(), raised).Command(f.Name)
	}
	usage, err := release.ReadUsage(f.serving.Record.String())
	if err != nil {
		return way, err
	}
	next := f.Metadata.Release(f.Terms)
	// The last release may have been an abandoned canary, so each release that can still run may be the serving one.
	for _, r := range usage.Releases.Admitted(h.Current()) {
		if len(r.Obstacles(usage)) == 0 {
			way.known = true
			way.until = append(way.until, r.Until(next, f.Metadata.Parts(), usage)...)
		}
	}
	slices.Sort(way.until)
	way.until = slices.Compact(way.until)
	return way, nil
}

// checkReturn tells the plan of an earlier build what later releases mean for that build.
func checkReturn(ctx context.Context, f *inspection) error {
	usage, err := release.ReadUsage(f.own.Record.String())
	if err != nil {
		return err
	}
	own := f.Metadata.Release(f.Terms)
	if f.found.Err() != nil && usage.Releases.Contains(own) && len(own.Obstacles(usage)) > 0 {
		f.found.Add(findings.Warning, findings.Service, f.Name, "this build has served before, and a later release has used parts that it lacks: "+
			"to keep their data, roll forward: deploy this logic with the current kinds, fields and tables")
	}
	h, err := f.history(ctx, f.Set.First())
	if err != nil || h.Standing(&f.Terms) != fence.Admitted {
		return err
	}
	for _, e := range slices.Backward(h.Entries) {
		if text := release.RebuildWarning(&f.Terms, &e.Terms, h.Highest()+1); text != "" {
			f.found.Add(findings.Warning, findings.Fence, f.Name, text)
			break
		}
	}
	return nil
}
