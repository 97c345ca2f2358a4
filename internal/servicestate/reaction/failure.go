package reaction

import (
	"context"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// Failure says why a task has last failed.
type Failure = viewstate.Failure

// StoreFailure replaces the failure of a task. With nil, it only deletes it.
func StoreFailure(ctx context.Context, c sqltable.Conn, d sqldialect.Dialect, t Task, f *Failure) error {
	return viewstate.On(c, d).SetFailure(ctx, t.DoneKey(), f)
}

// Failures returns the failures of a page of tasks, as far as the database has them.
func (x *Index) Failures(ctx context.Context, page []Aside) (map[Task]Failure, error) {
	byKey, err := x.store.Failures(ctx, xslices.Map(page, Aside.DoneKey))
	all := map[Task]Failure{}
	for key, f := range byKey {
		t, _, _ := parseKey(key)
		all[t] = f
	}
	return all, err
}

// Failed is a task that has failed, and is not a dead letter.
type Failed struct {
	Timed         // with the time of the stored failure
	Attempts int  // at that time
	Done     bool // it has an outcome by now
}

// Failed returns the tasks of the service for which this database has a failure, except for the
// dead-lettered ones. Instances of earlier releases store a failure only for those.
func (x *Index) Failed(ctx context.Context) ([]Failed, error) {
	adopted, err := x.Adoptions(ctx, x.set.First())
	if err != nil {
		return nil, err
	}

	var all []Failed
	for after, rows := "", pageRows/2; rows == pageRows/2; {
		var page []Failed
		var keys []string
		rows = 0
		err := x.store.FailureTimes(ctx, donePrefix, after, pageRows/2, func(key string, at time.Time, attempts int) {
			rows++
			after = key
			if t, ok := TaskOf(key); ok && t.Lane == adopted.Lane(x.service, t.Reaction, t.Partition) {
				page = append(page, Failed{Timed: Timed{t, at}, Attempts: attempts})
				keys = append(keys, key, t.AsideKey(0))
			}
		})
		if err != nil {
			return nil, err
		}
		has, err := x.store.HasKeys(ctx, x.all, keys)
		if err != nil {
			return nil, err
		}
		for _, f := range page {
			f.Done = has[f.DoneKey()]
			if f.Done || !has[f.AsideKey(0)] {
				all = append(all, f)
			}
		}
	}
	return all, nil
}

// FailureOf returns the stored failure of a task, or the zero value.
func (x *Index) FailureOf(ctx context.Context, t Task) (Failure, error) {
	found, err := x.store.Failures(ctx, []string{t.DoneKey()})
	return found[t.DoneKey()], err
}
