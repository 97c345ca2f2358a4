package registry

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// swapPrefix begins the name of a sink's marker view on MySQL: see [sqlviews.Staging]. The marker holds a
// [swap]. So if a process dies after the swap, the next process knows what readers see.
const swapPrefix = "waltz_shown_"

// swap is a publication that readers see, and that the registry may not have yet.
type swap struct {
	Sink    string
	Version int
	Show    []string
	At      int64
	Bound   []string // see [sqlviews.Publisher.Bound]
}

// marker returns the view that [Registry.swaps] reads.
func (s swap) marker() sqlView {
	return sqlView{Name: swapPrefix + s.Sink, SQL: fmt.Sprintf("SELECT X'%x' AS swap", toJSON(s))}
}

const noTable = 1146

// finish completes the swap of a process that has died.
func (r *Registry) finish(ctx context.Context, s swap) error {
	all, err := r.stored(ctx)
	if err != nil {
		return err
	}
	change := &sqlviews.Change{Marker: s.marker()}
	var bound []sqlView
	if s.correct(all) {
		r.record(change, s)
		bound = slices.DeleteFunc(viewsOf(s.Show), func(v sqlView) bool { return !slices.Contains(s.Bound, v.Name) })
	}
	return r.InUse(ctx, r.publisher().Finish(ctx, change, bound), s.Bound)
}

// swaps returns the swaps that are not finished.
func (r *Registry) swaps(ctx context.Context) ([]swap, error) {
	if r.Dialect != sqldialect.MySQL {
		return nil, nil
	}
	names, err := r.publisher().Prefixed(ctx, swapPrefix)
	if err != nil {
		return nil, err
	}
	var all []swap
	for _, name := range names {
		var text []byte
		var s swap
		err := r.DB.QueryRowContext(ctx, "SELECT swap FROM "+sqldialect.MySQL.Quote(name)).Scan(&text)
		if hasNumber(err, noTable) { // it was finished a moment ago
			continue
		}
		if err == nil {
			err = json.Unmarshal(text, &s)
		}
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", name, err)
		}
		all = append(all, s)
	}
	return all, nil
}

// correct changes the rows of the registry to what readers see. It reports false if a later publication
// has outdated the swap.
func (s swap) correct(all []Version) bool {
	if slices.ContainsFunc(all, func(v Version) bool { return v.Sink == s.Sink && v.ShownAt.UnixMilli() > s.At }) {
		return false
	}
	for i := range all {
		v := &all[i]
		if v.Sink != s.Sink {
			continue
		}
		if v.Shown = v.Version == s.Version; v.Shown {
			v.ShownAt, v.show, v.unfinished = time.UnixMilli(s.At).UTC(), s.Show, true
		}
	}
	return true
}

// Settled finishes the swap of a sink, if there is one, and returns all versions. The caller holds the lock of
// the registry.
func (r *Registry) Settled(ctx context.Context, sink string) ([]Version, error) {
	swaps, err := r.swaps(ctx)
	for _, s := range swaps {
		if s.Sink == sink {
			err = r.finish(ctx, s)
		}
	}
	if err != nil {
		return nil, err
	}
	return r.Versions(ctx)
}
