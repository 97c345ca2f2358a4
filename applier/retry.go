package applier

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/waltz"
)

// Retried is the result of [Applier.Retry].
type Retried struct {
	Asked   int // number of dead letters in the range
	Applied int // number of those that were applied
	Failed  int // number of those that still can't be applied, and are dead again
	Waiting int // number of those that wait behind another dead letter
}

// Letters returns letters of a partition, in ascending order.
func (a *engine) Letters(ctx context.Context, p waltz.Partition, q LetterQuery) ([]Letter, error) {
	part, err := a.partition(p)
	if err != nil {
		return nil, err
	}
	letters, err := a.db.List(ctx, part.ref, q)
	return letters, a.about(p, "list dead letters", err)
}

// Retry applies the dead letters from first to last, both included, and the
// transactions that wait behind them. It applies them in order. Each letter is
// deleted in the SQL transaction that applies it.
//
// Retry works whether or not Run is running, here or in another process, and returns
// when it is done. If the database has trouble, it tries again. If ctx ends first,
// the letters stay marked, and the next applier that runs applies them.
func (a *engine) Retry(ctx context.Context, p waltz.Partition, first, last waltz.ID) (Retried, error) {
	part, err := a.partition(p)
	if err != nil {
		return Retried{}, err
	}
	var asked int
	err = part.retryQuietly(ctx, func() error {
		asked, err = a.db.Ask(ctx, part.ref, first, last, a.o.Instance)
		return err
	})
	if err != nil {
		return Retried{}, a.about(p, "ask for a retry", err)
	}
	row, err := part.read(ctx, part.retryQuietly)
	if err != nil {
		return Retried{}, a.about(p, "read mark", err)
	}
	late, release := graceful(ctx, a.o.Internal.StopGrace)
	defer release()
	done, err := part.retryLetters(ctx, late, row, part.retryQuietly)
	if err != nil {
		return Retried{}, a.about(p, "retry", err)
	}
	part.setRow(done.row)
	r, err := part.outcome(ctx, first, last)
	r.Asked = asked
	r.Applied = max(0, asked-r.Failed-r.Waiting)
	return r, a.about(p, "list dead letters", err)
}

// outcome counts the letters that are left after a retry.
func (p *partition) outcome(ctx context.Context, first, last waltz.ID) (r Retried, err error) {
	q := LetterQuery{From: first, Limit: lettersListed}
	for l, err := range q.All(ctx, p.a.db.List, p.ref) {
		if err != nil {
			return r, err
		}
		switch {
		case l.ID > last:
			return r, nil
		case l.State == LetterDead:
			r.Failed++
		case l.State == LetterRetry:
			r.Waiting++
		}
	}
	return r, nil
}

// Discard gives up a letter for good. It stays in the table with the reason, but the
// view no longer counts as incomplete because of it. An applier that runs then
// applies the transactions that wait behind it. Discard returns false if there is no
// such letter.
func (a *engine) Discard(ctx context.Context, p waltz.Partition, id waltz.ID, reason string) (bool, error) {
	part, err := a.partition(p)
	if err != nil {
		return false, err
	}
	found, err := a.db.Discard(ctx, part.ref, id, cut(reason, textMax), a.o.Instance)
	if err != nil {
		return false, a.about(p, "discard dead letter", err)
	}
	row, err := part.read(ctx, part.retryQuietly)
	if err == nil {
		part.setRow(row)
	}
	return found, a.about(p, "read mark", err)
}

func (a *engine) about(p waltz.Partition, what string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("view %s: %s of partition %d: %w", a.o.Name, what, p, err)
}
