package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/internal/servicestats"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/reacting/reactor"
	"github.com/waltz-log/waltz/internal/base/options"
	"github.com/waltz-log/waltz/internal/servicestate/calendar"
	records "github.com/waltz-log/waltz/internal/servicestate/reaction"
)

// Then declares a follow-up: a decision that is made for each committed transaction with the Go type T, its cause. It is
// made when delay has passed since the commit, so it can be a timer. It may be in any partition, so it can be the second half of a transfer.
//
// Exactly one outcome is committed for each cause, through crashes, any number of instances and rebuilds. The
// outcome is the transaction that decide puts, or a record that decide has returned [Unchanged] or [Decline]. After
// [Invalid] or [NotFound], such as for a missing row, the task is dead-lettered for an operator. So it is if the
// transaction inserts a row or a unique value that exists. After any other error or a panic, the task is tried again
// as [ReactionOptions] says. Follow-ups run concurrently, in no certain order.
//
// The first row that decide uses chooses the partition, so that row must follow from the cause alone. [Decision.Now]
// is the time when the follow-up was due, and [Decision.NewID] follows from the cause, also after
// a restore. One wrong clock, of the log or of an instance, fires no timer early.
//
// name has up to 64 letters, digits, '.', '_' and '-'. The log keeps the reaction's state under the name, so never
// rename a reaction. A new name begins at its release's takeover, or else when the first instance begins to serve.
func Then[T any](name string, delay time.Duration, decide func(d *Decision, cause T) error) Event {
	return Event{reaction: &reaction{
		name: name, value: reflect.TypeFor[T](), delay: delay,
		decide: func(d *Decision, j *job) error { return decide(d, ownValue(j.decoded).(T)) },
	}}
}

// Effect declares a call to the outside that is made after each committed transaction with the Go type T, its cause. [Then] says what name is.
//
// call runs at least once for each cause, and once if nothing fails. key is a UUID that is the same each time, and different for every
// other cause, reaction and log. Give key to the provider as its idempotency key.
// key also stays the same if a restore has lost the cause and the cause is
// committed again. ctx ends after [ReactionOptions.Timeout], and [AttemptOf] finds the attempt in ctx.
//
// result is a transaction to commit, a pointer to one, or nil. A nil pointer is nil, too. result is ignored if there
// is an error. The transaction may change only rows that are placed with the cause's rows, and should fit whatever
// has happened since: if it is declined, the task is dead-lettered. Let a follow-up decide what comes next. Once an
// outcome is in the log, call does not run for this cause again, even if the database is deleted.
//
// [Decline] is an outcome, too. After [Invalid] or [NotFound], the task is dead-lettered for an operator. After any
// other error or a panic, the task is tried again as [ReactionOptions] says. Effects run concurrently, in no certain
// order: [PositionOf] lets a receiver drop older messages, and [Subscribe] keeps the order.
func Effect[T any](name string, call func(ctx context.Context, key string, cause T) (result any, _ error)) Event {
	return Event{reaction: &reaction{
		name: name, value: reflect.TypeFor[T](),
		call: func(ctx context.Context, key string, cause any) (any, error) { return call(ctx, key, cause.(T)) },
	}}
}

// RetryAfter returns an error with which an [Effect] says when to try again, as after the HTTP header Retry-After.
// The task waits for that time, up to 24 hours, or for its usual back-off if that is longer. The attempt counts as
// failed. Only this instance remembers the time, so an instance that takes the task over may call earlier.
func RetryAfter(wait time.Duration, reason error) error {
	if reason == nil {
		reason = errors.New("the effect has asked for a later attempt")
	}
	return reactor.Later(min(max(wait, time.Millisecond), day), reason)
}

// ReactionOptions are the limits of a reaction. The zero value works.
type ReactionOptions struct {
	// Timeout is the time for one attempt. Default 30s, range 1ms to 24h.
	Timeout time.Duration
	// Attempts is how many attempts may fail before the task is dead-lettered. Trouble with the log or the database does not count.
	// An attempt that ends the process counts, but such a task gets at least 4.
	// Default 12, which with the other defaults takes about 16 minutes. A subscription keeps trying, and the status turns bad.
	Attempts int
	// BackoffMin is the pause after the first failure. It doubles up to BackoffMax. Default 1s and 5m, or 30s for a subscription; range 1ms to 24h.
	BackoffMin, BackoffMax time.Duration
	// Concurrency is how many attempts one instance runs at a time. Default 16 for an effect or a subscription, 1 for a
	// schedule, and 512 for all others. At most 10,000.
	Concurrency int
	// Subject says to whom a task belongs: see [SubjectField]. Default: to nobody. For the operator's commands, a task
	// of [At] or [ForEach] then belongs to the key of its row.
	Subject *Subject
	// SubjectConcurrency is how many attempts of one subject an instance runs at a time, in all partitions. It needs
	// Subject. Default: a quarter of Concurrency, and at least 1. At most Concurrency. After a call that has timed
	// out, the subject gets one attempt at a time, until a call returns in time. Even 1 keeps no order: see [Subscribe].
	SubjectConcurrency int
}

// With returns a reaction, such as one of [Then] or [Effect], with other limits.
func (e Event) With(o ReactionOptions) Event {
	return e.editReaction(func(r *reaction) { r.ReactionOptions = o })
}

// MovedFrom returns an [Effect] or a [Then] that continues the reaction with the same name in another service. It
// keeps that reaction's idempotency keys, open and dead-lettered tasks, and pause. While both services declare the
// reaction, either may run a task, and each cause gets one outcome. So a follow-up must use the same first row in both.
//
// first is the [Options.Name] of the service in which the reaction began, also after further moves. Never remove or
// change the call. It has no effect in that first service. In a log that has never had the reaction, it begins as a new one.
//
// A reaction can't move to a service whose keys have already expired: see [Options.RequestKeysFor].
func (e Event) MovedFrom(first string) Event {
	return e.editReaction(func(r *reaction) { r.movedFrom = first })
}

// editReaction changes a copy, because several services may share the declaration.
func (e Event) editReaction(edit func(*reaction)) Event {
	r := *cmp.Or(e.reaction, &reaction{name: e.kind.Name}) // Open refuses a kind
	edit(&r)
	e.reaction = &r
	return e
}

// reaction is a reaction of any sort. Once it is bound, one of decide, call and deliver is set.
type reaction struct {
	ReactionOptions
	name   string
	value  reflect.Type // of its causes; nil for timers in a column and for a schedule
	cause  *model.Kind  // with that type, in an open service
	delay  time.Duration
	decide func(d *Decision, j *job) error
	call   func(ctx context.Context, key string, cause any) (any, error)

	deliver       func(ctx context.Context, batch []Message) error
	subscription  *records.Subscription // of a bound reaction with deliver
	fromBeginning bool
	ignoring      []string // the kinds that a subscription has dropped

	fromNowOn bool              // it does not continue an ignored reaction
	movedFrom string            // the service in which it began, or ""
	subjects  *reactor.Subjects // nil without Subject

	// bind completes a reaction whose tasks are recorded when they are due. It sets source.
	bind     func(r *reaction, p *model.Program) error
	source   string // names where they come from; the log keeps it
	timers   *timerColumn
	calendar *calendar.Calendar
	fanOut   *fanOut
}

// job is what the decision of a reaction is about.
type job struct {
	decoded   *model.Transaction // the cause; nil for a timer in a column and for a schedule
	due       *records.Due       // nil unless the task was recorded
	requested bool               // an operator has asked for the attempt
	fired     bool               // the last execution has called the function of a timer
}

// outcome says what the error of a job's function means.
func (r *reaction) outcome(by *decider, j *job, err error) (records.Step, error) {
	if r.calendar != nil && collides(err) { // a schedule inserts a row to run once
		return records.Declined, nil
	}

	step, failure := by.outcome(err)
	if step == records.Declined && j.fired {
		return "", reactor.Final(r.timers.stillSet(fmt.Sprintf("the function has left the timer due (%v)", err)))
	}
	return step, failure
}

// blame adds the row or the instant of a job to its error.
func (r *reaction) blame(j *job, err error) error {
	switch {
	case err == nil || j.due == nil:
		return err
	case r.calendar != nil:
		return fmt.Errorf("the instant %s: %w", j.due.At.In(r.calendar.Zone).Format(time.RFC3339), err)
	case j.due.FanOut != nil && j.due.FanOut.Page > 0:
		return fmt.Errorf("the rows from %.100q on: %w", j.due.Row, err)
	}
	return fmt.Errorf("the row %.100q: %w", j.due.Row, err)
}

const day = 24 * time.Hour

// bound returns the reaction with its cause and its defaults. others are those declared before it.
func (r reaction) bound(program *model.Program, others []*reaction) (*reaction, error) {
	r.cause = program.ByType[r.value]
	switch {
	case r.movedFrom != "" && (r.value == nil || r.bind != nil):
		return nil, fmt.Errorf("%q can't move to another service: MovedFrom is only for Effect and Then", r.name)
	case r.movedFrom != "" && !records.ValidName(r.movedFrom):
		return nil, fmt.Errorf("reaction %q: MovedFrom(%q): want the Options.Name of a service", r.name, r.movedFrom)
	case r.fromBeginning && r.source != records.SubscriptionSource:
		return nil, fmt.Errorf("%q can't run for the past: FromBeginning is only for Subscribe", r.name)
	case r.value == nil && r.bind == nil:
		return nil, fmt.Errorf("%q is no reaction: With is for Then and Effect, and for At, Every and ForEach", r.name)
	case !records.ValidName(r.name):
		return nil, fmt.Errorf("reaction %q: want a name of 1 to 64 letters, digits, '.', '_' and '-'", r.name)
	case slices.ContainsFunc(others, func(other *reaction) bool { return other.name == r.name }):
		return nil, fmt.Errorf("two reactions have the name %q: give each its own", r.name)
	case r.value != nil && r.cause == nil:
		return nil, fmt.Errorf("the reaction %q is for a %s, and the service has no such kind of transaction: declare it with Apply, which needs no table", r.name, r.value)
	}
	if r.bind != nil {
		if err := r.bind(&r, program); err != nil {
			return nil, fmt.Errorf("reaction %q: %w", r.name, err)
		}
	}
	if r.timers != nil && slices.ContainsFunc(others, func(other *reaction) bool { return other.source == r.source }) {
		return nil, fmt.Errorf("reaction %q: another one has %s, and a timer fires only once: give each reaction its own column", r.name, r.source)
	}
	if err := r.bindSubject(); err != nil {
		return nil, fmt.Errorf("reaction %q: %w", r.name, err)
	}
	concurrency := 16
	if r.calendar != nil {
		concurrency = 1 // so that missed instants run in their order
	} else if r.decide != nil {
		concurrency = 512
	}
	var m options.Mistakes
	m.Want(r.delay >= 0, "the delay is %v: want at least 0", r.delay)
	options.Between(&m, "Timeout", &r.Timeout, 30*time.Second, time.Millisecond, day)
	options.AtLeast(&m, "Attempts", &r.Attempts, 12, 1)
	options.Between(&m, "BackoffMin", &r.BackoffMin, min(time.Second, cmp.Or(r.BackoffMax, day)), time.Millisecond, day)
	options.Between(&m, "BackoffMax", &r.BackoffMax, max(5*time.Minute, r.BackoffMin), r.BackoffMin, day)
	options.Between(&m, "Concurrency", &r.Concurrency, concurrency, 1, 10_000)
	if r.subjects != nil {
		options.Between(&m, "SubjectConcurrency", &r.SubjectConcurrency, max(r.Concurrency/4, 1), 1, r.Concurrency)
		r.subjects.Concurrency = r.SubjectConcurrency
	}
	return &r, m.Err("reaction " + r.name)
}

// ReactionStats describes a reaction in one instance: its Outcomes and Failures, the tasks that are Running or SetAside,
// how Late it is, and whether it is Held.
type ReactionStats = servicestats.Reaction
