// Package quiet reduces the log output of a part whose normal work is of no interest to the reader.
package quiet

import (
	"context"
	"log/slog"
)

// Logger returns a logger that passes only warnings and errors on to log.
func Logger(log *slog.Logger) *slog.Logger { return slog.New(warnings{log.Handler()}) }

type exemptKey struct{}

// Exempt returns a context for a line that every reader needs, although it is no warning.
func Exempt(ctx context.Context) context.Context { return context.WithValue(ctx, exemptKey{}, true) }

type warnings struct{ slog.Handler }

// Enabled implements slog.Handler.
func (w warnings) Enabled(ctx context.Context, level slog.Level) bool {
	wanted := level >= slog.LevelWarn || ctx.Value(exemptKey{}) != nil
	return wanted && w.Handler.Enabled(ctx, level)
}

// WithAttrs implements slog.Handler.
func (w warnings) WithAttrs(attrs []slog.Attr) slog.Handler {
	return warnings{w.Handler.WithAttrs(attrs)}
}

// WithGroup implements slog.Handler.
func (w warnings) WithGroup(name string) slog.Handler { return warnings{w.Handler.WithGroup(name)} }
