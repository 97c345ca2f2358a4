package kinds

import (
	"fmt"

	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// skippedMax limits the kinds that a view remembers as skipped, because some programs use headers as plain
// numbers. A kind that a release handles is remembered in any case.
const skippedMax = 2000

// Skip is a transaction that the mark passes without a handler.
type Skip struct {
	ID     waltz.ID
	Header waltz.Header
}

// Skips knows which skipped kinds one partition has yet to store. It is valid for one epoch, and only one
// goroutine may use it.
type Skips struct {
	register  *Register
	partition waltz.Partition
	facts     viewstate.KindFacts
	stored    map[waltz.Header]bool
}

// Skips begins with a result of [Register.Load].
func (r *Register) Skips(p waltz.Partition, facts viewstate.KindFacts) *Skips {
	s := &Skips{register: r, partition: p, facts: facts, stored: map[waltz.Header]bool{}}
	for _, h := range facts.With(viewstate.Skipped) {
		s.stored[h] = true
	}
	return s
}

// unstored returns the facts that the table lacks, or nil.
func (s *Skips) unstored(skips []Skip) (news viewstate.KindFacts) {
	for _, skip := range skips {
		if s.stored[skip.Header] || news.Has(skip.Header, viewstate.Skipped) {
			continue
		}
		full := len(s.stored)+len(news) >= skippedMax
		if full && !s.facts.Has(skip.Header, viewstate.Handled) {
			continue
		}

		if news == nil {
			news = viewstate.KindFacts{}
		}
		news[fact(skip.Header, viewstate.Skipped)] = fmt.Sprintf("%d:%d", s.partition, skip.ID)
	}
	return news
}

// Statement returns what a step that passes some transactions must execute, or "".
func (s *Skips) Statement(skips []Skip) string {
	news := s.unstored(skips)
	if news == nil || !s.register.Remembers() {
		return ""
	}
	return s.register.DB.SkipStatement(s.register.View, news)
}

// Committed notes that such a step has committed.
func (s *Skips) Committed(skips []Skip) {
	for f, position := range s.unstored(skips) {
		s.stored[f.Header] = true
		if s.facts.Has(f.Header, viewstate.Handled) {
			s.register.logOnce(s.facts, f.Header, position)
		}
	}
}
