package kinds

import (
	"fmt"

	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// skippedMax limits the kinds that a view remembers as skipped, because some programs use headers as plain
// numbers. A kind that a release has handled is remembered in any case. For the others, see [Register.Search].
const skippedMax = 2000

// Skip is a transaction that the mark passes without a handler.
type Skip struct {
	ID     waltz.ID
	Header waltz.Header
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
	for _, h := range facts.With(viewstate.Skipped) {
		rec.skipped[h] = true
	}
	return rec
}

// unstored returns the facts about skipped kinds that the table lacks, or nil.
func (r *Recorder) unstored(skips []Skip) (news viewstate.KindFacts) {
	for _, skip := range skips {
		if r.skipped[skip.Header] || news.Has(skip.Header, viewstate.Skipped) {
			continue
		}
		full := len(r.skipped)+len(news) >= skippedMax
		if full && !r.facts.EverHandled(skip.Header) {
			continue
		}

		if news == nil {
			news = viewstate.KindFacts{}
		}
		news[fact(skip.Header, viewstate.Skipped)] = fmt.Sprintf("%d:%d", r.partition, skip.ID)
	}
	return news
}

// Statement returns what a step that skips and applies some transactions must execute, or "".
func (r *Recorder) Statement(skips []Skip, uses []Use) string {
	news := r.unstored(skips)
	for _, use := range uses {
		if r.applied[use.part] {
			continue
		}
		f, detail := r.register.Release.appliedFact(use.part)
		if r.facts.Has(f.Header, f.Fact) {
			continue
		}

		if news == nil {
			news = viewstate.KindFacts{}
		}
		news[f] = detail
	}

	if news == nil || r.register.DB == nil {
		return ""
	}
	return r.register.DB.SkipStatement(r.register.View, news)
}

// Committed notes that such a step has committed.
func (r *Recorder) Committed(skips []Skip, uses []Use) {
	for f, position := range r.unstored(skips) {
		r.skipped[f.Header] = true
		if r.facts.Has(f.Header, viewstate.Handled) {
			r.register.logOnce(r.facts, f.Header, position)
		}
	}
	for _, use := range uses {
		r.applied[use.part] = true
	}
}
