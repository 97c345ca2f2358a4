package viewstate

import (
	"context"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
)

// DroppedTables returns the tables that a service has created and still changes, and that no longer exist. It returns
// none if the user may not read the deploy metadata.
func (s Store) DroppedTables(ctx context.Context, service string) (dropped []string, _ error) {
	catalog := sqlcatalog.On(s.conn, s.dialect)
	metadata, err := ifReadable(ctx, catalog, MetadataTable, func(ctx context.Context) (string, error) { return s.Metadata(ctx, service) })
	if err != nil || metadata == "" {
		return nil, err
	}
	summary, err := Summarize(metadata)
	if err != nil {
		return nil, err
	}

	changed := slices.AppendSeq(slices.Collect(maps.Values(summary.Locked)), maps.Values(summary.Followed))
	for _, table := range summary.Made {
		if !slices.ContainsFunc(changed, func(l Locked) bool { return l.Table == table }) {
			continue
		}
		missing, err := catalog.Missing(ctx, table)
		if err != nil {
			return nil, err
		}
		if missing {
			dropped = append(dropped, table)
		}
	}
	return dropped, nil
}
