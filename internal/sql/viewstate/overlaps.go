package viewstate

import (
	"context"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// CodeSecondView is the error code in the marks of a view that was refused because of [Store.Overlaps].
const CodeSecondView = "second view"

// Overlaps returns the marks of the views that may have applied some kinds to the tables of v: those with another
// name, and dropped versions. It finds only views that remember their kinds, so no service or sink.
func (s Store) Overlaps(ctx context.Context, v View, kinds []txn.Header) (found []Mark, _ error) {
	others, err := s.marksAndPlaceholders(ctx, "WHERE applied > 0 AND (name <> ? OR last_error_code = ?)", v.Name, CodeDropped)
	if err != nil {
		return nil, err
	}

	var read View
	var facts KindFacts
	for _, m := range others {
		if m.View != read {
			read = m.View
			if facts, err = s.OptionalKindFacts(ctx, read); err != nil {
				return nil, err
			}
		}
		if m.View != v && slices.ContainsFunc(kinds, facts.EverHandled) {
			found = append(found, m)
		}
	}
	return found, nil
}
