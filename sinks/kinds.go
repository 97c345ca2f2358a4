package sinks

import (
	"context"
	"log/slog"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/concern"
	"github.com/waltz-log/waltz/waltz"
)

// warnOfUnknownKinds logs the kinds of the file that no writer has declared, because a misspelled kind only gives empty
// tables. That is no error: the writer may start later, or declare no names. A rare kind is declared late, and
// related kinds have similar names, so the warning suggests no other name.
func (s *spec) warnOfUnknownKinds(ctx context.Context, log namedLog, logger *slog.Logger) {
	own := s.rules.KindNames()
	if len(own) == 0 {
		return
	}

	declared := declaredKinds(ctx, log)
	names := slices.DeleteFunc(slices.Sorted(maps.Values(declared)), concern.IsOwnName)
	if len(names) == 0 {
		return
	}

	for _, header := range slices.Sorted(maps.Keys(own)) {
		if _, known := declared[waltz.Header(header)]; !known {
			const text = "no writer of the log has declared this kind, so the sink may get none of its events: waltz log kinds lists the declared ones"
			s.db.logger(logger).Warn(text, "sink", s.rules.Name, "kind", own[header])
		}
	}
}
