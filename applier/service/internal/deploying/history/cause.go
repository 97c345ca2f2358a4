package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// Narrator puts the kinds and the causes of events into words.
type Narrator struct {
	query   *Query
	kinds   func() map[waltz.Header]string
	catalog func() *contract.Catalog
}

// NewNarrator returns a narrator that is used until ctx ends.
func NewNarrator(ctx context.Context, q *Query) *Narrator {
	catalog := func(ctx context.Context) (*contract.Catalog, error) { return contract.Load(ctx, q.Log) }
	return &Narrator{query: q, kinds: ifNeeded(ctx, q.Log.Kinds), catalog: ifNeeded(ctx, catalog)}
}

// namesWait limits the wait for the log's metadata.
const namesWait = 3 * time.Second

// ifNeeded reads names at most once. It ignores an error, since a history is right without them.
func ifNeeded[T any](ctx context.Context, read func(context.Context) (T, error)) func() T {
	return sync.OnceValue(func() T {
		ctx, cancel := context.WithTimeout(ctx, namesWait)
		defer cancel()
		names, _ := read(ctx)
		return names
	})
}

// Kind returns the name of a kind, or else its header.
func (n *Narrator) Kind(h waltz.Header) string {
	if k := n.query.Program.ByHeader[h]; k != nil {
		return k.Name
	}
	return cmp.Or(n.kinds()[h], fmt.Sprint(h))
}

// Cause says why an event was committed.
func (n *Narrator) Cause(ctx context.Context, c *waltz.Committed) (string, error) {
	if c.Took(model.ByHandLock()) {
		return "by hand", nil
	}
	task, isOutcome := reaction.TaskOf(c.Key)
	if !isOutcome {
		return n.writer(c), nil
	}

	name := task.Reaction
	if task.Service != n.query.Service {
		name = task.Service + "/" + name
	}
	trigger, err := n.trigger(ctx, reaction.Position{Partition: task.Partition, ID: task.ID}, task.Stamp)
	return name + ", " + trigger, err
}

func (n *Narrator) writer(c *waltz.Committed) string {
	own := model.NewSignature(n.query.Service, 0)
	if own.Own(c) {
		return "decided by " + n.query.Service
	}

	for _, s := range cmp.Or(n.catalog(), new(contract.Catalog)).Services {
		if other := model.NewSignature(s.Name, 0); other.Own(c) {
			return "decided by " + s.Name
		}
	}
	return "appended by another program"
}

// trigger describes the cause of a task. That of a timer, a schedule or a fan-out is a record of the reactor.
func (n *Narrator) trigger(ctx context.Context, at reaction.Position, stamp waltz.Stamp) (string, error) {
	all, err := n.query.Log.Fetch(ctx, at.Partition, []waltz.ID{at.ID})
	switch {
	case errors.Is(err, waltz.ErrOutOfRange), errors.Is(err, waltz.ErrTrimmed), err == nil && all[0].Stamp != stamp:
		return "after an event that the log has lost", nil
	case err != nil:
		return "", fmt.Errorf("read the cause %d:%d: %w", at.Partition, at.ID, err)
	}

	var due *reaction.Due
	if all[0].Header == reaction.Header {
		record, _ := reaction.Parse(all[0].Data) // otherwise its position will do
		due = record.Due
	}
	switch {
	case due == nil:
		return fmt.Sprintf("after %d:%d %s", at.Partition, at.ID, n.Kind(all[0].Header)), nil
	case due.FanOut != nil:
		return n.trigger(ctx, due.FanOut.Position, due.FanOut.Stamp)
	}
	return "due at " + due.At.UTC().Format(time.RFC3339), nil
}
