package deploy

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/waltz-log/waltz/applier/service/internal/applying/store"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Omissions checks, for the memory, what a program skips. If the log alone does not tell whether
// that is right, the metadata does, as soon as the tables have the transaction. An instance whose
// tables another one writes would never learn it otherwise.
type Omissions struct {
	Metadata *Metadata
	Tables   *store.Store

	allowed sync.Map // of omission
	count   atomic.Int32
}

// omission is a kind, or a field of one, that the program lacks.
type omission struct {
	header waltz.Header
	path   string
}

// omissionsMax limits how many omissions an instance remembers. Further ones are not checked.
const omissionsMax = 10_000

// Check returns a *model.Stop if the tables have a part of a transaction that the program lacks.
func (o *Omissions) Check(ctx context.Context, t *model.Transaction) error {
	c := &t.Committed
	if c.Stamp == 0 || t.Failed != nil {
		return nil //nolint:nilerr // whoever applies a transaction that has failed makes a dead letter
	}
	if t.Kind == nil && !o.Metadata.Program.Ignored[c.Header] {
		return o.check(ctx, c, omission{header: c.Header})
	}
	for _, path := range t.Found.Unknown {
		if t.Kind.Ignores(path) {
			continue
		}
		if err := o.check(ctx, c, omission{c.Header, path}); err != nil {
			return err
		}
	}
	return nil
}

func (o *Omissions) check(ctx context.Context, c *waltz.Committed, part omission) error {
	if _, allowed := o.allowed.Load(part); allowed || o.count.Load() >= omissionsMax {
		return nil
	}
	var r *registry.Record
	err := o.Tables.SnapshotAt(ctx, c.Partition, c.ID, func(ctx context.Context, v model.View, _ txcontext.State) (err error) {
		r, err = o.Metadata.load(ctx, v.Conn())
		return err
	})
	if err != nil {
		return err
	}
	if name, has := r.Has(part.header, part.path); has {
		what := fmt.Sprintf("the kind %q", name)
		if part.path != "" {
			what = fmt.Sprintf("the field %q of %s", part.path, what)
		}
		return model.Outdated(c, "this instance does not know %s, and the tables have it: start the version that knows it", what)
	}
	o.allowed.Store(part, true)
	if o.count.Add(1) == omissionsMax {
		o.Metadata.Logger.Warn("this instance skips so many kinds and fields that it no longer checks whether a newer release applies further ones: "+
			"stop it before a newer release uses a new kind or field", "limit", omissionsMax)
	}
	return nil
}
