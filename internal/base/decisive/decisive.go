// Package decisive marks the contexts of snapshots on which a transaction is decided. The reader of such a
// snapshot must not continue without the answer to a query. Other readers may.
package decisive

import "context"

type key struct{}

// Mark returns a context whose snapshots are read for a decision.
func Mark(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, true) }

// Marked reports whether a context comes from [Mark].
func Marked(ctx context.Context) bool { return ctx.Value(key{}) != nil }
