package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/waltz-log/waltz/applier/service/internal/applying/project"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/reacting/reactor"
	"github.com/waltz-log/waltz/applier/service/internal/running/extension"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/concern"
	"github.com/waltz-log/waltz/internal/fingerprint"
	records "github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// Message is an event that a subscription delivers.
type Message struct {
	Position Position `json:"position"`
	Kind     string   `json:"kind"`
	Event    any      `json:"event"` // a value of the kind's Go type
	// Key is a UUID for the receiver's deduplication. It is the same each time, and differs for every other event
	// and subscription. Like the key of an [Effect], it stays the same if a restore loses the event, and its request
	// is sent again with the same idempotency key. That includes the events of the request's follow-ups and effects.
	Key string `json:"key"`
}

// batchKey is the key of the [*reactor.Attempt] in the context of a subscription.
type batchKey struct{}

// StableKeyOf returns m.Key, except for the events that Waltz 0.9.0 may have delivered with a key from their position.
// For those, too, it returns the key that survives a restore. Keep calling it if your receiver has such keys already.
//
// ctx must be that of the subscription's function, and m a message of its batch. A [Sandbox] gives m.Key.
func StableKeyOf(ctx context.Context, m Message) (string, error) {
	a, delivering := ctx.Value(batchKey{}).(*reactor.Attempt)
	if !delivering {
		return "", errors.New("service.StableKeyOf needs the context of a subscription's function")
	}
	if a == nil {
		return m.Key, nil
	}

	event := &a.Cause
	if event.ID != m.Position.ID {
		event = xslices.FindPointer(a.Following, func(c waltz.Committed) bool { return c.ID == m.Position.ID })
	}
	if event == nil || event.Partition != m.Position.Partition {
		return "", errors.New("service.StableKeyOf needs a message of the running batch")
	}

	return stableKey(ctx, a, event)
}

func stableKey(ctx context.Context, a *reactor.Attempt, event *waltz.Committed) (string, error) {
	sum, err := a.IdentityOf(ctx, event)
	if err != nil {
		return "", fmt.Errorf("read the causes of the event %d:%d: %w", event.Partition, event.ID, err)
	}
	return uuid.UUID(fingerprint.AsUUID(sum[:])).String(), nil
}

// Subscribe declares a subscription: deliver gets the events of some kinds in each partition's order, at least once, on one
// instance at a time. kinds are values of their Go types, such as Created{}. [Then] says what name is.
//
// A batch has 1 to 500 events of one partition, which the tables have applied. Different partitions are delivered
// concurrently. The last batch can repeat, perhaps in other parts. ctx ends after [ReactionOptions.Timeout], or when
// the instance learns that another one takes over.
//
// Only nil settles a batch. After any error, also [Decline] and [Invalid], or after a panic, the partition waits and
// is tried again until deliver succeeds or an operator discards the event. [RetryAfter] and [AttemptOf] work as in an [Effect].
//
// A kind that a later release adds is delivered from then on. A release that lacks a kind waits at the first
// event of that kind, so a rollback loses nothing. To remove a kind, name it in [Event.Ignoring].
func Subscribe(name string, deliver func(ctx context.Context, batch []Message) error, kinds ...any) Event {
	bind := func(r *reaction, p *model.Program) error { return r.bindSubscription(p, kinds) }
	return Event{reaction: &reaction{name: name, deliver: deliver, bind: bind, source: records.SubscriptionSource}}
}

// FromBeginning returns a subscription that also delivers the events from before it existed, including those in the
// archive. It counts only while the name is new: to deliver everything again, choose another name.
func (e Event) FromBeginning() Event {
	return e.editReaction(func(r *reaction) { r.fromBeginning = true })
}

// subscriptionBackoffMax is short, because a whole partition waits with the failing event.
const subscriptionBackoffMax = 30 * time.Second

func (r *reaction) bindSubscription(p *model.Program, kinds []any) error {
	switch {
	case r.deliver == nil || len(kinds) == 0:
		return errors.New("want a function and at least one kind, as in Subscribe(name, deliver, Created{}, Deleted{})")
	case r.Subject != nil:
		return errors.New("a subscription keeps the order of whole partitions: remove Subject, or use an Effect")
	}

	s := &records.Subscription{FromBeginning: r.fromBeginning}
	s.Dropped = xslices.Map(r.ignoring, func(name string) waltz.Header { return headerOfKind(p, name) })
	for _, value := range kinds {
		k := p.ByType[reflect.TypeOf(value)]
		switch {
		case k == nil:
			return fmt.Errorf("the service has no kind with the type %T: pass a value such as Created{}, and declare its kind with Apply, which needs no table", value)
		case slices.Contains(s.Dropped, k.Header):
			return fmt.Errorf("it has the kind %q, and also names it in Ignoring: remove one of the two", k.Name)
		}
		s.Headers = xslices.AppendNew(s.Headers, k.Header)
	}

	r.subscription = s
	r.BackoffMax = cmp.Or(r.BackoffMax, max(subscriptionBackoffMax, r.BackoffMin))
	return nil
}

// headerOfKind also takes the number that a plan prints for a kind whose name is not known.
func headerOfKind(p *model.Program, name string) waltz.Header {
	if k := xslices.Find(p.Kinds, func(k *model.Kind) bool { return k.Name == name }); k != nil {
		return k.Header
	}
	return concern.HeaderOf(name)
}

func newMessage(l records.Lane, t *model.Transaction) Message {
	c := &t.Committed
	task := records.Task{Lane: l, ID: c.ID, Stamp: c.Stamp}
	return Message{Position: positionOf(c), Kind: t.Kind.Name, Event: ownValue(t), Key: effectKey(task.DoneKey(), c.Time)}
}

// deliver makes one attempt at a batch.
func (r *reactions) deliver(ctx context.Context, of *reaction, a *reactor.Attempt) error {
	ctx, end := r.by.traceReaction(ctx, of.name, &a.Cause, a.Number)
	ctx, opened := extension.WithOpened(ctx)
	batch, err := r.readBatch(ctx, a)
	if len(batch) > 0 {
		err = a.Limit(ctx, func(ctx context.Context) error {
			ctx = context.WithValue(ctx, batchKey{}, a)
			return of.deliver(withAttempt(ctx, Attempt{Number: a.Number, MayHaveRun: a.MayHaveRun}), batch)
		})
	}
	err = opened.Redact(err)
	end(err)
	return err
}

// readBatch decodes the events of an attempt. It ends the batch before an event that can't be delivered, so an error
// is always that of the first event.
func (r *reactions) readBatch(ctx context.Context, a *reactor.Attempt) (batch []Message, _ error) {
	// The decoder of the tables learns from the order of its calls, and these events may be old.
	decoder := project.NewDecoder(r.by.decoder.DecoderOptions)

	for i, c := range append([]waltz.Committed{a.Cause}, a.Following...) {
		var t *model.Transaction
		err := model.Recovered(func() (err error) {
			t, err = decoder.Understand(c)
			return cmp.Or(err, t.Failed)
		})

		// The check runs after an error, too, because an event that can't be decoded may have been discarded.
		if notApplied := r.checkApplied(ctx, &c); notApplied != nil {
			err = notApplied
		}

		var m Message
		if err == nil {
			m = newMessage(a.Lane, t)
		}
		if err == nil && a.HasIdentity(c.ID) {
			m.Key, err = stableKey(ctx, a, &c)
		}

		switch {
		case err == nil:
			batch = append(batch, m)
		case errors.Is(err, errCauseDiscarded):
		case i == 0:
			a.Following = nil
			return nil, err
		default:
			a.Following = a.Following[:i-1]
			return batch, nil
		}
	}
	return batch, nil
}
