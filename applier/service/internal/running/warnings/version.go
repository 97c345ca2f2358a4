package warnings

import (
	"log/slog"
	"slices"
)

// WithVersion returns a logger for the applier of a service. It logs the service's version instead of
// that of the view, which is always 1.
func WithVersion(logger *slog.Logger, version int) *slog.Logger {
	return slog.New(versioned{logger.Handler(), version})
}

type versioned struct {
	slog.Handler
	version int
}

func (v versioned) WithAttrs(all []slog.Attr) slog.Handler {
	all = slices.Clone(all)
	if i := slices.IndexFunc(all, func(a slog.Attr) bool { return a.Key == "version" }); i >= 0 {
		all[i].Value = slog.IntValue(v.version)
	}
	return v.Handler.WithAttrs(all)
}
