package captured

import (
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/sinks/internal/sourcetypes"
)

// objectsOf returns the value of [definition.Objects].
func objectsOf(b *Bound) []string {
	all := slices.Clone(b.Layout.Sink.Objects.Enums)
	for _, digest := range b.Functions {
		all = append(all, digest)
	}
	slices.Sort(all)
	return all
}

// lacksObjects reports whether an edit has made the views name a type or a function that the version's manifest
// does not describe.
func (r *Runner) lacksObjects(ctx context.Context, v *version, b *Bound) bool {
	if r.own != "" || len(b.Named) == 0 {
		return false
	}
	head, err := r.reader.Head(ctx)
	return err == nil && head.Manifest != nil && slices.ContainsFunc(b.Named, func(name capture.ObjectName) bool {
		return v.catalog.Object(name) == nil && head.Manifest.Object(name) != nil
	})
}

// changedFunction says which function the target no longer has as the views need it, or returns "".
func changedFunction(ctx context.Context, c sqltable.Conn, digests map[capture.TableName]string) (string, error) {
	for name, digest := range digests {
		if found, err := sourcetypes.FunctionDigest(ctx, c, name); err != nil || found != digest {
			return fmt.Sprintf("function %s has changed in the target", name), err
		}
	}
	return "", nil
}
