package sqlviews

import (
	"slices"

	"github.com/waltz-log/waltz/internal/sql/plain"
)

// pinChecks applies [plain.Pinned] to the stale views that Waltz has written. Their owners record the SQL
// without it, so that processes of different releases agree on what is published.
func (p Publisher) pinChecks(c *Change) {
	for i, v := range c.Stale {
		if slices.Contains(c.Direct, v.Name) || p.Flat != nil && p.Flat(v) {
			c.Stale[i].SQL = plain.Pinned(v.SQL)
		}
	}
}
