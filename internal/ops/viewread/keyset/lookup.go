package keyset

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/viewread/readtx"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Lookup is a valid request for at most one row, which an index finds. It can be read once.
type Lookup struct {
	*pager
	statement readtx.Statement
}

// Lookup returns nil if a request is not a lookup, or if r is nil.
func (r *Relation) Lookup(q Request) *Lookup {
	open := func(i int) bool {
		return !slices.ContainsFunc(q.Where, func(f Filter) bool { return f.Column == r.Fields[i].Name && !f.Null })
	}
	if r == nil || !r.Keyed || q.Cursor != "" || len(q.Order) > 0 || slices.ContainsFunc(r.Unique, open) {
		return nil
	}
	p, err := r.pager(q)
	if err != nil || p.native != nil {
		return nil
	}
	for _, i := range r.Unique { // the index does not have a cast or a function of its column
		bare := func(condition string) bool {
			return strings.HasPrefix(strings.TrimPrefix(condition, "("), r.Fields[i].SQL+" ")
		}
		if !slices.ContainsFunc(p.where, bare) {
			return nil
		}
	}
	s := p.query(p.ranges()[0])
	s.Quick = true
	s.Last = true
	if r.Dialect == sqldialect.PostgreSQL { // a prepared statement keeps the types of its arguments, so other types need another text
		s.SQL += " -- " + strings.Join(xslices.Map(r.Fields, func(f Field) string { return f.declared }), " ")
	}
	return &Lookup{p, s}
}

// LookUp reads some lookups, and then runs the checks. Afterwards, the caller may only close tx.
func LookUp(ctx context.Context, tx readtx.Tx, lookups iter.Seq[*Lookup], checks []readtx.Statement) error {
	var all []readtx.Statement
	for l := range lookups {
		if all == nil {
			all = l.settings
		}
		all = append(all, l.statement)
	}
	return tx.Run(ctx, append(all, checks...)...)
}
