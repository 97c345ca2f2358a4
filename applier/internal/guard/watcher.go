package guard

import "context"

// Watcher sees each statement of a handle before it is executed. An error fails the handle. ctx is that of the statement.
type Watcher func(ctx context.Context, statement string, args []any) error

type watcherKey struct{}

// WithWatcher returns the context for a step or a snapshot whose statements are watched.
func WithWatcher(ctx context.Context, w Watcher) context.Context {
	return context.WithValue(ctx, watcherKey{}, w)
}

// WatcherOf returns the watcher of a step or a snapshot, or nil.
func WatcherOf(ctx context.Context) Watcher {
	w, _ := ctx.Value(watcherKey{}).(Watcher)
	return w
}

type preparedKey struct{}

// IsPrepared reports whether a watcher gets a statement that is being prepared. It will not see the executions.
func IsPrepared(ctx context.Context) bool { return ctx.Value(preparedKey{}) != nil }

// Show shows a statement to the handle's watcher.
func (g *Guard) Show(ctx context.Context, statement string, args []any) error {
	if g.Watcher == nil {
		return nil
	}
	if err := g.Watcher(ctx, statement, args); err != nil {
		return g.Fail(err)
	}
	return nil
}
