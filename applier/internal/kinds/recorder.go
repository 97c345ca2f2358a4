package kinds

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// Skip is a transaction that the mark passes without a handler.
type Skip struct {
	ID     waltz.ID
	Header waltz.Header
	Time   time.Time // only for a sink
}

// Recorder knows which skipped and applied kinds one partition has yet to store. It is valid for one epoch, and
// only one goroutine may use it.
type Recorder struct {
	register  *Register
	partition waltz.Partition
	facts     viewstate.KindFacts
	skipped   map[waltz.Header]bool // those that are stored
	applied   map[part]bool         // those that a step of this recorder has found stored
}

// Recorder begins with a result of [Register.Load].
func (r *Register) Recorder(p waltz.Partition, facts viewstate.KindFacts) *Recorder {
	rec := &Recorder{register: r, partition: p, facts: facts, skipped: map[waltz.Header]bool{}, applied: map[part]bool{}}
	for _, h := range slices.Concat(facts.With(viewstate.Skipped), facts.With(viewstate.SkippedIn(p))) {
		rec.skipped[h] = true
	}
	return rec
}

// unstored returns the first transaction of each skipped kind that the table lacks. Beyond the limit, it returns only
// the kinds that a release has handled. For the others, see [Register.Search].
func (r *Recorder) unstored(skips []Skip) map[waltz.Header]Skip {
	news := map[waltz.Header]Skip{}
	for _, skip := range skips {
		if _, has := news[skip.Header]; has || r.skipped[skip.Header] {
			continue
		}
		if len(r.skipped)+len(news) < viewstate.SkippedMax || r.facts.EverHandled(skip.Header) {
			news[skip.Header] = skip
		}
	}
	return news
}

func (r *Recorder) position(skip Skip) string { return fmt.Sprintf("%d:%d", r.partition, skip.ID) }

// Statement returns what a step that skips and applies some transactions must execute, or "".
func (r *Recorder) Statement(ctx context.Context, skips []Skip, uses []Use) string {
	news := viewstate.KindFacts{}
	names := sync.OnceValue(func() map[waltz.Header]string { return r.register.Names(ctx) })
	for h, skip := range r.unstored(skips) {
		if r.register.Coverage != nil {
			news.AddSkip(viewstate.SkippedKind{Header: h, Partition: r.partition, ID: skip.ID, Time: skip.Time}, names())
		} else {
			news[fact(h, viewstate.Skipped)] = r.position(skip)
		}
	}
	for _, use := range uses {
		if r.applied[use.part] {
			continue
		}
		if f, detail := r.register.Release.appliedFact(use.part); !r.facts.Has(f.Header, f.Fact) {
			news[f] = detail
		}
	}

	if len(news) == 0 || r.register.DB == nil {
		return ""
	}
	return r.register.DB.SkipStatement(r.register.View, news)
}

// Committed notes that such a step has committed.
func (r *Recorder) Committed(skips []Skip, uses []Use) {
	for h, skip := range r.unstored(skips) {
		r.skipped[h] = true
		if r.facts.Has(h, viewstate.Handled) {
			r.register.logOnce(r.facts, h, r.position(skip))
		}
	}
	for _, use := range uses {
		r.applied[use.part] = true
	}
}
