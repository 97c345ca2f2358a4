package preflight

import (
	"context"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/replay"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/survey"
	"github.com/waltz-log/waltz/applier/service/internal/running/extension"
)

// readers are the checks that have joined the scan of the log. A field is nil until then.
type readers struct {
	functions map[*survey.Version]*replay.Replay
	rewrite   *replay.Replay
	rebuild   *replay.Rebuild
	skipped   *skippedSearch
	keys      extension.Scanned
}

// shareScan lets the later checks join the scan before any of them reads the log. That only saves time: a check that
// has not joined tries again at its turn, and then reports the error.
func shareScan(ctx context.Context, f *inspection) error {
	for _, v := range f.comparedVersions() {
		if f.replayable(v) == nil {
			_ = f.joinFunctions(ctx, v)
		}
	}
	_ = f.joinRebuild(ctx)
	f.joined.skipped = f.newSkippedSearch(ctx)

	f.collectErasures()

	catalog, err := f.Catalogs.Load(ctx, f.Log)
	if b := f.Contract(); err == nil && catalog.Listed(b) == nil && f.needsRewrite(ctx, catalog, b) {
		_ = f.joinRewrite(ctx)
	}
	return context.Cause(ctx)
}
