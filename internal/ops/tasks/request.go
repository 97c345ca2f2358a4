package tasks

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// Request asks services to retry or discard dead-lettered tasks. Use [Set.NewRequest] to make one.
type Request struct {
	Result
	set   *Set
	lanes map[reaction.Lane]*asked
}

// Result counts the tasks of a request.
type Result struct {
	Asked   int `json:"asked"`
	Done    int `json:"done"`
	Failed  int `json:"failed"`
	Waiting int `json:"waiting"`
}

// asked is the request for one lane.
type asked struct {
	reaction.Range
	only []waltz.ID // for a subject, whose tasks lie between those of others
	id   waltz.ID   // of the first record
}

// NewRequest returns a request for the tasks that are dead-lettered now.
func (t *Set) NewRequest(ctx context.Context) (*Request, error) {
	r := &Request{set: t, lanes: map[reaction.Lane]*asked{}}
	err := t.Each(ctx, func(l reaction.Listed) bool {
		r.Asked++
		if r.lanes[l.Lane] == nil {
			r.lanes[l.Lane] = &asked{Range: reaction.Range{First: l.ID}}
		}
		r.lanes[l.Lane].Last = l.ID
		if t.o.Subject != "" {
			r.lanes[l.Lane].only = append(r.lanes[l.Lane].only, l.ID)
		}
		return true
	})
	r.Waiting = r.Asked
	return r, err
}

// Send appends a record with the step to each lane. It checks all lanes before the first append.
func (r *Request) Send(ctx context.Context, c *waltz.Client, step reaction.Step) error {
	stable := map[reaction.Lane]bool{}
	for l := range r.lanes {
		ctx, cancel := r.set.o.Limit(ctx)
		_, claim, err := r.set.lastClaim(ctx, c, l)
		cancel()
		if err != nil {
			return err
		}
		stable[l] = claim.Stable != nil || claim.Partial()
	}
	for l, a := range r.lanes {
		record := reaction.Record{Step: step, Service: l.Service, Reaction: l.Reaction, Range: &a.Range, Stable: stable[l]}
		if err := r.send(ctx, c, l, a, record); err != nil {
			return fmt.Errorf("ask for the tasks of %s in partition %d: %w", l.Reaction, l.Partition, err)
		}
	}
	return nil
}

// onlyMax is how many causes one record names.
const onlyMax = 10_000

func (r *Request) send(ctx context.Context, c *waltz.Client, l reaction.Lane, a *asked, record reaction.Record) (err error) {
	ctx, cancel := r.set.o.Limit(ctx)
	defer cancel()
	if a.only == nil {
		a.id, err = appendRecord(ctx, c, l.Partition, l.AskKey(time.Now()), &record)
		return err
	}
	record.Range = nil
	for record.Only = range slices.Chunk(a.only, onlyMax) {
		id, err := appendRecord(ctx, c, l.Partition, l.AskKey(time.Now()), &record)
		if err != nil {
			return err
		}
		a.id = cmp.Or(a.id, id)
	}
	return nil
}

// Await updates the result until no task waits any more, or until none has ended for the time of patience.
func (r *Request) Await(ctx context.Context, patience time.Duration, status func(line string)) error {
	const pollEvery = 100 * time.Millisecond
	for moved := time.Now(); r.Waiting > 0 && time.Since(moved) < patience; {
		status(fmt.Sprintf("waiting for the service: %d tasks are left", r.Waiting))
		if retry.Sleep(ctx, pollEvery) != nil {
			return ctx.Err()
		}
		before := r.Waiting
		r.Result = Result{Asked: r.Asked}
		if err := r.set.Each(ctx, r.count); err != nil {
			return err
		}
		r.Done = max(0, r.Asked-r.Failed-r.Waiting)
		if r.Waiting != before {
			moved = time.Now()
		}
	}
	return nil
}

// count adds a task that is still dead-lettered to the result.
func (r *Request) count(l reaction.Listed) (more bool) {
	switch a := r.lanes[l.Lane]; {
	case a == nil || l.ID < a.First || l.ID > a.Last:
	case l.Record < a.id:
		r.Waiting++
	case l.Round > 0: // otherwise the task was dead-lettered only now
		r.Failed++
	}
	return true
}
