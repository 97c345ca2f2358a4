package viewread

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/ops/viewread/keyset"
	"github.com/waltz-log/waltz/internal/ops/viewread/readtx"
	"github.com/waltz-log/waltz/internal/sql/schemaguard"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sqldb"
)

// crowdPace is the least time between equal reads while several follow. After a change they all read, and
// this gathers them in a few transactions.
const crowdPace = 10 * time.Millisecond

// Read returns a page of a view.
func (r *Reader) Read(ctx context.Context, q Query) (*Page, error) {
	if q.Limit < 0 || q.Limit > LimitMax {
		return nil, refuse(ErrQuery, "the limit must be from 1 to %d", LimitMax)
	}
	request := keyset.Request{
		Where: q.Where, Order: q.Order, Cursor: q.Cursor, Limit: cmp.Or(q.Limit, LimitDefault), BytesMax: r.options.PageBytesMax,
		Timeout: r.options.Timeout + time.Second, // the context ends first, and gives the better error
	}
	key := fmt.Sprintf("%q %#v %#v %q %d", q.View, q.Where, q.Order, q.Cursor, request.Limit)
	seen, members := r.watcher.current()
	var pace time.Duration
	if members > 1 && !q.Decision {
		pace = crowdPace
		if r.remembered(seen, &q, key) != nil { // the watcher's next poll tells if those rows are still right
			var err error
			if seen, err = r.watcher.fresh(ctx, r.ctx); err != nil {
				return nil, err
			}
			if page := r.remembered(seen, &q, key); page != nil {
				return page, nil
			}
		}
	}
	early := false // the view is known to be behind
	if seen.head != nil && seen.head.entries[q.View] != nil {
		at, _ := seen.head.behind(q.After)
		early = at != nil
	}
	for {
		if early {
			if _, err := r.Wait(ctx, q.After...); err != nil {
				return nil, err
			}
		}
		leave, err := q.admit(ctx)
		if err != nil {
			return nil, err
		}
		began := time.Now()
		res := r.lookUp(ctx, q.View, key, request)
		if res == nil && time.Since(began) >= r.options.Timeout {
			err = r.db.tooSlow()
		} else if res == nil {
			res, err = r.flights.do(ctx, fmt.Sprint(key, pace), pace, func(ctx context.Context) (*result, error) { return r.read(ctx, q.View, key, request) })
		}
		leave()
		if err != nil {
			return nil, err
		}
		at, err := r.behind(ctx, res.head, q.After)
		switch {
		case err != nil:
			return nil, err
		case at == nil && q.Decision:
			return r.forDecision(ctx, res)
		case at == nil && res.page.State == Broken:
			return nil, refuse(ErrBroken, "%s is broken: %s", q.View, res.page.Reason)
		case at == nil:
			return res.page, nil
		case early: // the marks have gone back, as with another version, and the watcher has yet to see that
			pace = crowdPace
		}
		early = true
	}
}

func (q *Query) admit(ctx context.Context) (leave func(), err error) {
	if q.Admit == nil {
		return func() {}, nil
	}
	return q.Admit(ctx)
}

func (r *Reader) forDecision(ctx context.Context, res *result) (*Page, error) {
	if why := unfit(res); why != "" {
		return nil, refuse(ErrUnfit, "no decision can depend on %s: %s", res.entry.name, why)
	}
	if err := r.fit.check(ctx, res.head, ErrUnfit); err != nil {
		return nil, err
	}
	if err := r.voids.check(ctx, res.head); err != nil {
		return nil, err
	}
	if err := r.verified.check(ctx, res.head, res.entry); err != nil {
		return nil, err
	}
	if err := r.skips.check(ctx, res.head); err != nil {
		return nil, err
	}
	return res.page, nil
}

// result is a page, with what a decision needs to know of it.
type result struct {
	page   *Page
	head   *head
	entry  *entry
	merged bool
}

// read reads a page in one snapshot. key identifies the view and the request.
func (r *Reader) read(ctx context.Context, view, key string, request keyset.Request) (res *result, err error) {
	err = r.db.read(ctx, func(ctx context.Context, s snapshot, h *head) error {
		r.catalog.Store(h.catalog)
		e, err := h.entry(view)
		if err != nil {
			return err
		}
		res = &result{head: h, entry: e, page: rows{}.at(h.status(e))}
		if res.page.State == Broken {
			return nil
		}
		err = r.fill(ctx, s, res, recentKey{key, h.revision(e)}, request)
		fault, known := sqldb.Fault(s.dialect, err)
		switch {
		case final(err) || !known || fault.Class != driver.ClassData:
			return err
		case e.kind == Table || e.kind == Materialized && len(request.Where)+len(request.Cursor) > 0:
			return refuse(ErrQuery, "the database can't compare the columns of %s with the values of the filters or the cursor (%s)", view, fault.Code)
		}
		res.page.State, res.page.Reason = Broken, strings.TrimSpace("its SELECT fails: "+fault.Code+" "+fault.Text)
		return nil
	})
	return res, err
}

// fill adds the rows to a result.
func (r *Reader) fill(ctx context.Context, s snapshot, res *result, key recentKey, request keyset.Request) error {
	found, known := r.recent.get(key)
	if !known {
		if last := res.entry.remembered(); last != nil && last.SortsByLabels(request.Order) {
			res.entry.described.Store(nil) // any batch can add a label
		}
		relation, err := res.head.relation(ctx, s, res.entry)
		if err != nil {
			return err
		}
		found.columns = relation.Columns()
		checks, err := s.unreplaced(ctx, res.entry)
		if err != nil {
			return err
		}
		if found.Page, err = relation.Read(ctx, s.tx, request, checks...); err != nil {
			return err
		}
		if res.entry.outside == "" {
			r.recent.put(key, found)
		}
	}
	res.page, res.merged = found.at(res.page.Status), found.Merged
	return nil
}

// unreplaced returns the statements that fail if an entry's tables, which have been read, are not those of the snapshot.
func (s snapshot) unreplaced(ctx context.Context, e *entry) ([]readtx.Statement, error) {
	// Only the server's locks tell which tables lie behind the application's own tables and views.
	needsLocks := s.dialect == sqldialect.PostgreSQL && (e.outside != "" || e.ownSQL)
	if needsLocks && e.locksSeen.Load() == nil {
		allowed, err := schemaguard.Allowed(ctx, sqltable.Standard(s.tx))
		if err != nil {
			return nil, err
		}
		e.locksSeen.Store(&allowed)
	}

	if needsLocks && *e.locksSeen.Load() {
		return []readtx.Statement{{SQL: schemaguard.ChangedTables, Quick: true, Read: func(rows sqltable.Scanner) error {
			if rows.Next() {
				return errReplaced
			}
			return nil
		}}}, nil
	}

	query := s.schema().SelectInSnapshot(e.tables)
	if query == "" {
		return nil, nil
	}
	return []readtx.Statement{{SQL: query, Quick: true, Read: func(rows sqltable.Scanner) error {
		for range e.tables {
			if !rows.Next() {
				return errReplaced
			}
		}
		return nil
	}}}, nil
}

// remembered returns the page for a query at a sight, if another read has had its rows. Otherwise it returns nil.
func (r *Reader) remembered(seen *sight, q *Query, key string) *Page {
	h := seen.head
	if h == nil || h.entries[q.View] == nil || len(q.After) > 0 && r.otherLog(h) {
		return nil
	}
	e := h.entries[q.View]
	found, known := r.recent.get(recentKey{key, h.revision(e)})
	if at, err := h.behind(q.After); !known || at != nil || err != nil {
		return nil
	}
	return found.at(h.status(e))
}
