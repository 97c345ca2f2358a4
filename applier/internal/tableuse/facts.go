package tableuse

import (
	"context"
	"maps"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

func (t *Tables) readFacts(ctx context.Context) (facts viewstate.KindFacts, _ error) {
	err := t.DB.ReadState(ctx, func(s viewstate.Store) (err error) {
		facts, err = s.KindFacts(ctx, t.View)
		return err
	})
	return facts, err
}

// put notes a fact. [Tables.Keep] stores it.
func (t *Tables) put(f viewstate.KindFact, detail string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if stored, has := t.facts[f]; has && stored == detail {
		return
	}

	t.facts[f], t.unstored[f] = detail, detail
	parallel.Wake(t.changed)
}

// MarkServed records that the view has caught up with its log.
func (t *Tables) MarkServed() {
	t.served.Store(true)
	t.put(viewstate.KindFact{Fact: viewstate.Served}, "")
}

// Raise logs a mistake of the program, and makes the status bad. An instance does so once for each subject.
func (t *Tables) Raise(subject, text string) {
	if _, raised := t.raised.LoadOrStore(subject, true); raised {
		return
	}

	t.Logger.Error("the program has a mistake, so its tables and decisions may be wrong", "mistake", text)
	t.mu.Lock()
	delete(t.facts, viewstate.Alarm(subject)) // an operator may have ended it since the start
	t.mu.Unlock()
	t.put(viewstate.Alarm(subject), text)
}

// storeMax limits one attempt to store facts.
const storeMax = 2 * time.Second

// Keep stores new facts until ctx ends, and then a last time.
func (t *Tables) Keep(ctx context.Context) {
	for last := false; !last; {
		select {
		case <-t.changed:
		case <-ctx.Done():
			last = true
		}
		for !t.Store(context.WithoutCancel(ctx)) && retry.Sleep(ctx, storeMax) == nil {
			t.Logger.Debug("trying again to store which tables the view uses")
		}
	}
}

// Store stores the new facts, and reports whether it could.
func (t *Tables) Store(ctx context.Context) bool {
	t.mu.Lock()
	facts := maps.Clone(t.unstored)
	t.mu.Unlock()
	if len(facts) == 0 {
		return true
	}

	ctx, cancel := context.WithTimeout(ctx, storeMax)
	defer cancel()
	if t.DB.EditState(ctx, func(s viewstate.Store) error { return s.PutKindFacts(ctx, t.View, facts) }) != nil {
		return false
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.unstored, func(f viewstate.KindFact, detail string) bool {
		stored, has := facts[f]
		return has && stored == detail
	})
	return true
}
