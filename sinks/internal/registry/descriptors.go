package registry

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/sinks/internal/protobuf"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/tables"
)

// A version has the meaning of all descriptors with which it has run among its declarations. Release 0.9.0 applies
// events that its descriptors don't describe. It stores no meaning, and removes one when it publishes the version.

// descriptors returns the stored meaning, or nil.
func (v *Version) descriptors() protobuf.Meaning {
	if d := viewstate.StoredDeclarations(v.show); d != nil {
		return d.Descriptors
	}
	return nil
}

// withDescriptors returns the statements of a publication with another meaning. Without declarations, they can have none.
func withDescriptors(show []string, meaning protobuf.Meaning) []string {
	d := viewstate.StoredDeclarations(show)
	if d == nil || meaning == nil {
		return show
	}
	d.Descriptors = meaning
	return d.Append(slices.Clone(viewstate.WithoutDeclarations(show)))
}

// keepingDescriptors returns a version with the meaning that the registry has for it.
func keepingDescriptors(all []Version, v Version) Version {
	if stored, err := Pick(all, v.Sink, v.Version, ""); err == nil {
		v.show = withDescriptors(v.show, stored.descriptors())
	}
	return v
}

// Unverified reports whether the tables may have events that were not checked against descriptors.
func (v *Version) Unverified(s *rules.Sink) bool {
	return s.Descriptors != nil && v.descriptors() == nil
}

// AcceptDescriptors adds the meaning of a layout's descriptors to that of a version, which must fit the layout.
func (r *Registry) AcceptDescriptors(ctx context.Context, v Version, l tables.Layout) error {
	meaning := maps.Clone(l.Sink.Descriptors)
	if meaning == nil {
		return nil
	}
	maps.Copy(meaning, v.descriptors())

	show := v.show
	if viewstate.StoredDeclarations(show) == nil && v.Publishes(l) {
		show = VersionOf(l).show
	}
	if show = withDescriptors(show, meaning); slices.Equal(show, v.show) {
		return nil
	}
	unchanged := " AND show_sql = " + r.asJSON(v.show) // another process may have published other views
	if err := sqlviews.Execute(ctx, r.DB, []string{r.storeShow(v.Sink, v.Version, show) + unchanged}); err != nil {
		return fmt.Errorf("store the descriptors of sink %s: %w", v.Sink, err)
	}
	return nil
}
