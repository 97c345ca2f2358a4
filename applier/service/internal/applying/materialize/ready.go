package materialize

import (
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/applying/report"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Awaited implements [report.Keeper]. An instance waits for a fill. It waits for a broken report only if its
// release has added or edited the report, and another release may serve meanwhile.
func (k *keeper) Awaited(ctx context.Context, raises bool) (string, error) {
	seen, err := k.look(ctx, sqltable.Standard(k.db))
	if err != nil {
		return "", err
	}
	programs, err := k.state().Programs(ctx)
	if err != nil {
		return "", err
	}
	others := slices.ContainsFunc(programs, func(stamp string) bool { return stamp != k.stamp })
	if !others && k.bypassed.Load() { // no fill lasts before the release without reports has been replaced
		return "", nil
	}
	digests := report.Digests(k.views)
	for _, s := range k.statsOf(seen) {
		changed := k.Building || k.inherited[s.Name] != digests[s.Name]
		switch {
		case s.Filling && s.Broken == "":
			return fmt.Sprintf("the report %s is being filled", s.Name), nil
		case s.Broken != "" && changed && (others || raises), s.Filling && k.Building:
			return fmt.Sprintf("the report %s can't be read: %s", s.Name, s.Broken), nil
		}
	}

	// At the takeover, a report without its SQL view would lose its fixed name, and the grants on that.
	if some, err := k.hasViews(ctx); k.Building && !some {
		return "the SQL views of the reports are being created", err
	}
	return "", nil
}
