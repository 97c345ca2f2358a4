package sinks

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/waltz"
)

// declaredWait is how long a sink waits for the names of kinds. They are in the log's metadata, and
// the log works while that is unreachable.
const declaredWait = 3 * time.Second

// namedLog is a log that knows names of kinds, as a [waltz.Client] does.
type namedLog interface {
	Kinds(ctx context.Context) (map[waltz.Header]string, error)
}

// declaredKinds returns the names of a log's kinds, or none if the log can't tell them now. Headers
// mean the same, and are only harder to read.
func declaredKinds(ctx context.Context, log namedLog) map[waltz.Header]string {
	ctx, cancel := context.WithTimeout(ctx, declaredWait)
	defer cancel()
	names, err := log.Kinds(ctx)
	if err != nil {
		return nil
	}
	return names
}

// kindNames returns names for the kinds in errors and dead letters: those of the file, and those that
// the log knows now. It asks the log only if the file lacks some.
func (op opener) kindNames(ctx context.Context) map[waltz.Header]string {
	names := map[waltz.Header]string{}
	for header, name := range op.rules.KindNames() {
		names[waltz.Header(header)] = name
	}
	lacks := op.rules.Headers == nil || slices.ContainsFunc(op.rules.Headers, func(h int32) bool {
		return names[waltz.Header(h)] == "" && txn.CanHaveName(waltz.Header(h))
	})
	if named, is := unshared(op.log).(namedLog); is && lacks {
		maps.Copy(names, declaredKinds(ctx, named))
	}
	return names
}
