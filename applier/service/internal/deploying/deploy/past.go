package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/base/shape"
	"github.com/waltz-log/waltz/internal/logscan"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// past searches the transactions that the tables have passed. That is only needed where the
// metadata can't answer. A question that is asked again is answered from where the last search has ended.
type past struct {
	options  *Options
	log      Log
	state    viewstate.Store
	markOf   func(ctx context.Context, p waltz.Partition) (waltz.ID, error)
	marks    []waltz.ID
	searches map[question]*search
}

type question struct {
	header waltz.Header
	path   string
	// decoding asks for a transaction that can't be decoded, and not for one with the path.
	decoding bool
}

type search struct {
	found bool
	next  []waltz.ID // for each partition

	undecodable *registry.Undecodable
}

func (d *deployment) newPast() past {
	return past{options: &d.Options, log: d.Log, state: d.state(), markOf: d.markOf, searches: d.searches}
}

// answering returns s with the functions that search the log. They add their errors to failed.
func (p *past) answering(ctx context.Context, s registry.Start, failed *error) registry.Start {
	s.Undecodable = func(h waltz.Header) *registry.Undecodable {
		found, err := p.undecodable(ctx, h)
		*failed = errors.Join(*failed, err)
		return found
	}
	s.Passed = func(h waltz.Header, path string) bool {
		found, err := p.has(ctx, h, path)
		*failed = errors.Join(*failed, err)
		return found
	}
	return s
}

// readMarks reads the high-water marks, and reports whether there is one.
func (p *past) readMarks(ctx context.Context) (applied bool, _ error) {
	p.marks = slices.Repeat([]waltz.ID{waltz.None}, p.options.Partitions)
	for _, n := range p.options.Set.In(p.options.Partitions) {
		mark, err := p.markOf(ctx, n)
		if err != nil {
			return false, err
		}
		p.marks[n] = mark
		applied = applied || mark != waltz.None
	}
	return applied, nil
}

// has reports whether a transaction of a kind has passed. If path is not "", it must have that field.
func (p *past) has(ctx context.Context, h waltz.Header, path string) (bool, error) {
	q := question{header: h, path: path}
	s := p.searchFor(q)
	err := p.resume(ctx, s, h, func(c *waltz.Committed) (bool, error) { return p.answers(q, c), nil })
	return s.found, err
}

func (p *past) searchFor(q question) *search {
	if p.searches[q] == nil {
		p.searches[q] = &search{next: make([]waltz.ID, len(p.marks))}
	}
	return p.searches[q]
}

// matcher reports whether a transaction ends a search.
type matcher func(c *waltz.Committed) (found bool, _ error)

// resume continues a search through the transactions of a kind, up to the marks.
func (p *past) resume(ctx context.Context, s *search, h waltz.Header, match matcher) (err error) {
	for n, mark := range p.marks {
		if !s.found && s.next[n] <= mark {
			if s.found, err = p.search(ctx, h, waltz.Partition(n), s.next[n], mark, match); err != nil {
				return fmt.Errorf("search partition %d for earlier transactions of a kind: %w", n, err)
			}
			s.next[n] = mark + 1
		}
	}
	return nil
}

// progressEvery is the time between two log lines of a search.
const progressEvery = 5 * time.Second

func (p *past) search(ctx context.Context, h waltz.Header, n waltz.Partition, first, last waltz.ID, match matcher) (bool, error) {
	end, err := p.log.HighWaterMark(ctx, n) // the log may have lost its end; Run reports that
	if last = min(last, end); err != nil || first > last {
		return false, err
	}

	told := time.Now()
	o := waltz.SubscribeOptions{Partition: n, From: first, Headers: []waltz.Header{h}}
	for b, err := range logscan.Batches(ctx, p.log, o, last, 0) {
		if err != nil {
			return false, err
		}
		for i := range b.Transactions {
			c := &b.Transactions[i]
			if c.ID > last || c.Header != h {
				continue
			}
			if found, err := match(c); found || err != nil {
				return found, err
			}
		}
		if b.HighWaterMark < last && time.Since(told) > progressEvery {
			told = time.Now()
			p.options.Logger.Info("searching the log for transactions that this deploy concerns", "header", h, "partition", n, "at", b.HighWaterMark, "of", last)
		}
	}
	return false, nil
}

func (p *past) answers(q question, c *waltz.Committed) bool {
	k := p.options.Program.ByHeader[q.header]
	if q.path == "" || !k.JSON {
		return true
	}
	found := k.Shape.Scan(c.Data)
	if i := slices.IndexFunc(k.Shape.Fields, func(f shape.Field) bool { return f.Path == q.path }); i >= 0 {
		return found.Has(i)
	}
	return slices.ContainsFunc(found.Unknown, func(path string) bool { return strings.EqualFold(path, q.path) })
}
