package index

import (
	"context"
	"slices"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
)

// Source has the members of one value at one moment.
type Source interface {
	// Entries returns the first entries of a span, in its direction. They may be older than the rows.
	// The caller owns them. more says that others may follow; then there is at least one.
	Entries(ctx context.Context, s Span, limit int) (entries []Stored, more bool, _ error)
	// Recent returns the last write of each row whose entry may have changed since. The caller owns it.
	Recent() map[string]Written
	// Rows returns the rows with some keys, in that order.
	Rows(ctx context.Context, keys []string) ([]rowtype.Row, error)
}

// Query asks for members of a value.
type Query struct {
	Value model.Use
	Span  Span
	Limit int // 0: all
}

// Whole returns the query for all members of a value.
func Whole(value *model.Use) Query { return Query{Value: *value, Span: All(value.Lock.Hash())} }

// Member is a row of a value.
type Member struct {
	Key, Position string
	Row           rowtype.Row
}

// Result is the answer to a query.
type Result struct {
	Members []Member
	More    bool // the limit has ended it
}

// chunkMax is how many entries and rows are read at once.
const chunkMax = 256

// List answers a query.
func List(ctx context.Context, from Source, q *Query) (Result, error) {
	written := from.Recent()
	recent, err := q.resolve(ctx, from, written)
	if err != nil {
		return Result{}, err
	}
	var r Result
	span := q.Span
	for more := span.From < span.Before; more && !r.More; {
		var chunk []Stored
		if chunk, more, err = from.Entries(ctx, span, min(q.room(&r), chunkMax-1)+1); err != nil {
			return Result{}, err
		}
		within := len(recent)
		if more {
			span = span.After(chunk[len(chunk)-1].Position)
			within = firstIn(span, recent)
		}
		chunk = slices.DeleteFunc(chunk, func(s Stored) bool {
			_, outdated := written[s.Key]
			return outdated || s.Index != q.Value.Of.Index.ID
		})
		chunk = append(chunk, recent[:within]...)
		recent = recent[within:]
		span.sort(chunk)
		if err := q.take(ctx, from, chunk, &r); err != nil {
			return Result{}, err
		}
	}
	return r, nil
}

// firstIn returns the index of the first entry in a span, or their number.
func firstIn(s Span, entries []Stored) int {
	if i := slices.IndexFunc(entries, func(e Stored) bool { return s.has(e.Position) }); i >= 0 {
		return i
	}
	return len(entries)
}

// room returns how many more members to read at once.
func (q *Query) room(r *Result) int {
	if q.Limit == 0 {
		return chunkMax
	}
	return min(q.Limit-len(r.Members), chunkMax)
}

// resolve returns the entries that recently written rows have in the span, in its direction.
func (q *Query) resolve(ctx context.Context, from Source, written map[string]Written) (entries []Stored, _ error) {
	add := func(key string, row rowtype.Row) {
		if position, is := q.position(key, row); is && q.Span.has(position) {
			entries = append(entries, Stored{Position: position, Key: key})
		}
	}
	var unknown []string
	for key, w := range written {
		if ix := q.Value.Of.Index; w.tells(ix) {
			add(key, w.of(ix))
		} else {
			unknown = append(unknown, key)
		}
	}
	for keys := range slices.Chunk(unknown, chunkMax) {
		rows, err := from.Rows(ctx, keys)
		if err != nil {
			return nil, err
		}
		for i, row := range rows {
			add(keys[i], row)
		}
	}
	q.Span.sort(entries)
	return entries, nil
}

// position returns the position of a row, if it has the query's value.
func (q *Query) position(key string, row rowtype.Row) (_ string, member bool) {
	e, _ := q.Value.Of.Index.Entry(key, row) // a row that fails is no member
	return e.Position, e.Member() && e.Key == q.Value.Key
}

// take adds the rows of some entries to the result, as far as they are right and there is room.
func (q *Query) take(ctx context.Context, from Source, entries []Stored, r *Result) error {
	for len(entries) > 0 {
		keys := make([]string, min(len(entries), q.room(r)))
		if len(keys) == 0 {
			r.More = true
			return nil
		}
		for i := range keys {
			keys[i] = entries[i].Key
		}
		rows, err := from.Rows(ctx, keys)
		if err != nil {
			return err
		}
		for i, row := range rows {
			if position, is := q.position(keys[i], row); is && position == entries[i].Position {
				r.Members = append(r.Members, Member{Key: keys[i], Position: position, Row: row})
			}
		}
		entries = entries[len(keys):]
	}
	return nil
}
