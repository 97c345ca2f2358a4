package service

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/google/uuid"

	"github.com/waltz-log/waltz/applier/service/internal/deciding/expiry"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/reacting/reactor"
	"github.com/waltz-log/waltz/applier/service/internal/running/extension"
	"github.com/waltz-log/waltz/internal/fingerprint"
	records "github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// react makes one attempt at a task. It returns nil when the outcome is in the log.
func (r *reactions) react(ctx context.Context, of *reaction, a *reactor.Attempt) error {
	ctx, end := r.by.traceReaction(ctx, of.name, cmp.Or(a.Origin, &a.Cause), a.Number)
	ctx, opened := extension.WithOpened(ctx)
	t := &task{host: r, reaction: of, Attempt: a, partition: a.Partition}
	t.due = a.Found
	t.requested = a.Requested()
	step, err := t.run(ctx)
	if step == records.Discarded {
		err = t.checkDiscard()
	}
	if !r.by.set.Has(t.partition) { // such a task can only be discarded
		t.partition = a.Partition
	}
	if a.Free(); err == nil && step != "" {
		err = r.Persist(ctx, "record the outcome of "+of.name, func(ctx context.Context) error {
			id, already, err := r.Commit(ctx, t.partition, a.DoneKey(), a.Record(step))
			if already && step == records.Done {
				t.warnIfDiscarded(ctx, id)
			}
			return err
		})
	}
	err = opened.Redact(err)
	end(err)
	return of.blame(&t.job, err)
}

// task is one attempt of a reaction.
type task struct {
	host *reactions
	*reaction
	*reactor.Attempt
	job
	partition waltz.Partition // of the outcome

	// A stable seed of new IDs costs reads of the log, so it is computed only when a follow-up has
	// asked for an ID.
	seed      string
	needsSeed bool
}

// run returns which record is the outcome, or "" if the application's own transaction is.
func (t *task) run(ctx context.Context) (records.Step, error) {
	err := t.readCause(ctx)
	switch {
	case errors.Is(err, reactor.ErrPaused):
		return "", err
	case errors.Is(err, errCauseDiscarded) || t.Discard && err != nil && ctx.Err() == nil:
		return records.Discarded, nil
	case err != nil:
		return "", err
	case t.listsRows():
		return t.listRows(ctx)
	case t.Discard && t.decide != nil:
		// This only finds the partition. If the function panics, it is the cause's.
		err := t.seeded(ctx, func(ctx context.Context) error {
			t.followUp(ctx, t.newCall(ctx))
			return nil
		})
		if ctx.Err() != nil {
			return "", err
		}
		return records.Discarded, nil
	case t.Discard:
		return records.Discarded, nil
	case t.decide != nil:
		return t.follow(ctx)
	}
	return t.effect(ctx)
}

// checkDiscard refuses to discard a task that belongs to another set of partitions. Such a task is dead-lettered
// without a fault of its own, and may be the second half of a transfer.
func (t *task) checkDiscard() error {
	by := t.host.by
	err := by.checkOutcome(t.partition)
	if err == nil && t.Origin != nil {
		err = by.checkOutcome(t.Origin.Partition)
	}
	return err
}

// warnIfDiscarded is for an attempt that has succeeded, and has found that its task has an outcome. If an operator
// has discarded an effect during its call, the log does not show what the provider has done.
func (t *task) warnIfDiscarded(ctx context.Context, outcome waltz.ID) {
	if t.call == nil {
		return
	}
	all, err := t.host.by.log.Fetch(ctx, t.Partition, []waltz.ID{outcome})
	if err != nil || all[0].Header != records.Header { // the task has ended in any case
		return
	}
	if r, _ := records.Parse(all[0].Data); r.Step == records.Discarded {
		t.host.by.logger.Error("an effect has succeeded after its task was discarded, so its result is not committed: "+
			"undo the effect at the provider, or commit the result by hand", "reaction", t.name, "partition", t.Partition, "transaction_id", t.ID)
	}
}

// readCause reads the application's transaction that has caused the task, if there is one.
func (t *task) readCause(ctx context.Context) (err error) {
	switch {
	case t.cause == nil:
	case t.Origin == nil:
		err = reactor.Final(errOriginLost)
	case !t.host.by.set.Has(t.Origin.Partition): // another database has listed this row of a fan-out
		err = t.host.by.checkOutcome(t.Origin.Partition)
	default:
		t.decoded, err = t.host.applied(ctx, t.Origin)
	}
	return err
}

// resultError dead-letters a task, because calling again would not help. It hides err, which may be a decline.
func resultError(err error) error {
	return reactor.Final(errors.New("the effect was done, and its result can't be committed: " + err.Error()))
}

// outcome says what the error of the application's function means.
func (d *decider) outcome(err error) (records.Step, error) {
	switch {
	case err == nil:
		return "", nil
	case !declines(err):
		return "", err
	case d.codeOf(err) != CodeDeclined: // something is invalid or missing, and there is no caller who could be told
		return "", reactor.Final(err)
	case collides(err):
		const remedy = "change the event or the other row, or look for that row first, and return service.Unchanged"
		return "", reactor.Final(fmt.Errorf("%w: %s", err, remedy))
	}
	return records.Declined, nil
}

// collides reports whether Waltz has declined a transaction, and not the application.
func collides(err error) bool {
	_, is := reasonOf(err).(model.Collision) //nolint:errorlint // the application's own decline may wrap one
	return is
}

func declines(err error) bool { return txcontext.OutcomeOf(txcontext.Final(err)) == txcontext.Declined }

// key returns the idempotency key for a provider.
func (t *task) key(ctx context.Context) (string, error) {
	if !t.HasIdentity(t.ID) {
		return effectKey(t.DoneKey(), t.Cause.Time), nil
	}
	id, err := t.Identity(ctx)
	if err == nil && id.Changed && !t.Requested() {
		err = reactor.Final(errors.New("a restore has lost the transaction from which the idempotency key of this effect followed: " +
			"ask the provider whether it was done, and then discard the task, or retry it with a new key"))
	}
	return uuid.UUID(fingerprint.AsUUID(id.Sum[:])).String(), err
}

// effectKey returns the key of a task that has no stable one. The cause's stamp and time tell it
// from those of other logs, and stay the same if a restore keeps the cause.
func effectKey(task string, committed time.Time) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s:%d", task, committed.UnixMicro()))
	return uuid.UUID(fingerprint.AsUUID(sum[:])).String()
}

func (t *task) newCall(ctx context.Context) *call {
	c := t.host.by.newCall(ctx, t.DoneKey(), nil)
	c.now = t.Due().Truncate(time.Microsecond)
	if t.due != nil && t.due.At.After(c.now) { // the clocks may differ a little
		c.now = t.due.At
	}
	c.partition = t.Partition
	c.reacting = t.host.runner
	c.seed = cmp.Or(t.seed, c.seed)
	return c
}

var errNeedsSeed = errors.New("the follow-up needs the seed of its new IDs")

// seeded calls a follow-up within its time limit. If that asks for a new ID and has no seed yet,
// seeded computes the seed and calls it again.
func (t *task) seeded(ctx context.Context, call func(context.Context) error) error {
	err := t.Limit(ctx, call)
	if !t.needsSeed {
		return err
	}
	id, err := t.Identity(ctx)
	if err != nil {
		return err
	}
	t.seed = string(id.Sum[:])
	t.needsSeed = false
	return t.Limit(ctx, call)
}

// followUp gives a call the follow-up's function, and finds its partition.
func (t *task) followUp(ctx context.Context, c *call) {
	c.decide = func(d *Decision) (err error) {
		defer func() {
			t.needsSeed = t.needsSeed || d.ids > 0 && t.seed == "" && t.HasIdentity(t.ID)
			if t.needsSeed {
				err = errNeedsSeed
			}
		}()
		return t.decide(d, &t.job)
	}
	if c.place(ctx); c.first.Of == nil {
		c.partition = t.Partition
	}
	t.partition = c.partition
}

// ownValue returns the value of a transaction, for an execution that may change it.
func ownValue(t *model.Transaction) any {
	if t.Kind.Plain {
		return t.Value
	}
	value, _ := t.Kind.Decode(t.Committed) // it was read before
	return value
}

// resultOf returns the transaction that an effect's result stands for, or nil. A nil pointer is no
// result, and a pointer to a value of a kind is that value.
func resultOf(p *model.Program, result any) any {
	v := reflect.ValueOf(result)
	switch {
	case v.Kind() != reflect.Pointer:
		return result
	case v.IsNil():
		return nil
	case p.ByType[v.Type()] == nil && p.ByType[v.Type().Elem()] != nil:
		return v.Elem().Interface()
	}
	return result
}

// result returns how a call commits the result of an effect. Two attempts may have different results, so only the cause may choose
// the partition.
func (t *task) result(value any) func(context.Context, *call) {
	return func(_ context.Context, c *call) { c.decide = puttingBeside(t.decoded.Parsed, value) }
}

func puttingBeside(cause *model.Parsed, result any) func(*Decision) error {
	return func(d *Decision) error {
		if len(cause.Locked()) > 0 { // followed rows have no partition
			d.home = cause.Writes[0].Use
		} else if len(cause.Entities) > 0 {
			d.home = cause.Entities[0].Use
		}
		return d.Put(result)
	}
}

// commit makes a decision. prepare completes its call. troubled says that err is one of the log or the database.
func (t *task) commit(ctx context.Context, prepare func(context.Context, *call)) (troubled bool, err error) {
	c, failed := t.newCall(ctx), false
	ctx = c.startTrace(ctx, t.name)
	defer c.leaveTrace()
	prepare(ctx, c)
	if err := c.by.checkOutcome(c.partition); err != nil {
		c.endTrace(txcontext.Result{Partition: c.partition, ID: waltz.None}, err)
		return false, err
	}
	decide := c.decide
	c.decide = func(d *Decision) error {
		err := decide(d)
		failed = err != nil && d.err == nil && !declines(err)
		return err
	}
	guard := c.by.expiry.Guard(ctx, c.partition, c.key, &t.Task, nil)
	c.premise = guard.Check
	res, err := c.run(ctx)
	if errors.Is(err, expiry.ErrExpired) {
		res.ID = guard.Instead
		res.AlreadyDone = true
		err = nil
	}
	c.endTrace(res, err)
	if res.AlreadyDone {
		t.warnIfDiscarded(ctx, res.ID)
	}
	switch {
	case err == nil && res.ID == waltz.None:
		return false, Unchanged()
	case errors.Is(err, ErrFenced), errors.Is(err, waltz.ErrSealed):
		return true, reactor.ErrPaused
	}
	return t.host.by.troubled(err) && !failed, err
}

// troubled reports whether an error is one of the log or the database.
func (d *decider) troubled(err error) bool {
	_, blocked := errors.AsType[*txcontext.IncompleteError](err) // a dead letter needs an operator
	code := d.codeOf(err)
	return (code == CodeUnavailable || code == CodeUnknown) && !blocked
}

// follow makes an attempt at a follow-up.
func (t *task) follow(ctx context.Context) (records.Step, error) {
	troubled := false
	err := t.seeded(ctx, func(ctx context.Context) (err error) {
		troubled, err = t.commit(ctx, t.followUp)
		return err
	})
	if troubled && !t.tooSlow(ctx, err) {
		return "", reactor.Trouble(err)
	}
	return t.outcome(t.host.by, &t.job, err)
}

// tooSlow reports whether a follow-up has used up its time although the log and the database answer.
func (t *task) tooSlow(ctx context.Context, err error) bool {
	if !errors.Is(err, context.DeadlineExceeded) || t.host.by.codeOf(err) == CodeUnknown || errors.Is(err, waltz.ErrStorageFull) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, checkMax)
	defer cancel()
	if t.host.by.tables.CatchUpWith(ctx, t.partition) != nil {
		return false
	}
	_, err = t.host.by.tables.HighWaterMark(ctx, t.partition)
	return err == nil
}

// effect makes an attempt at an effect.
func (t *task) effect(ctx context.Context) (records.Step, error) {
	key, err := t.key(ctx)
	if err != nil {
		return "", err
	}
	var result any
	err = t.Limit(withPosition(ctx, &t.Cause), func(ctx context.Context) (err error) {
		result, err = t.call(withAttempt(ctx, Attempt{Number: t.Number, MayHaveRun: t.MayHaveRun}), key, ownValue(t.decoded))
		return err
	})
	t.Free()
	if err != nil {
		return t.host.by.outcome(err)
	}
	result = resultOf(t.host.by.program, result)
	if result == nil {
		return records.Done, nil
	}
	// The call is not made again for trouble that passes.
	err = t.host.Persist(ctx, "commit the result of "+t.name, func(ctx context.Context) error {
		troubled := false
		err := model.Recovered(func() (err error) {
			troubled, err = t.commit(ctx, t.result(result))
			return err
		})
		if err != nil && !troubled {
			return resultError(err)
		}
		return err
	})
	return "", err
}
