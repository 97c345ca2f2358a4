package gateway

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

// voidsFrom returns the records that name the transactions of a partition from an ID on.
func (g *gateway) voidsFrom(ctx context.Context, p waltz.Partition, first waltz.ID) (void.Set, error) {
	found, err := g.voids.From(ctx, p, first)
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, fmt.Errorf("the search for void records is not finished, and continues with the next request: %w", err)
	}
	return found, err
}

// refuseVoid returns the problem for the repeat of a transaction that is void, or nil.
func (g *gateway) refuseVoid(ctx context.Context, first *waltz.Committed) *problem.Problem {
	voids, err := g.voidsFrom(ctx, first.Partition, first.ID)
	if err != nil {
		return unknown(fmt.Errorf("it repeats transaction %d, which may be void: %w", first.ID, err))
	}
	if !voids.Has(first) {
		return nil
	}

	const text = "it repeats transaction %d, which was declared void: to book it again, use a new key and a new request_id"
	return naming(problem.New(http.StatusUnprocessableEntity, "void", text, first.ID), first.Partition, first.ID)
}

// appendVoid appends the field that says why a transaction is void.
func appendVoid(b []byte, r void.Record) []byte {
	b = appendNumber(b, `,"void":{"record_id":`, r.At)
	b = appendText(b, `,"time":`, r.Time.Format(time.RFC3339Nano))
	b = appendText(b, `,"reason":`, r.Reason)
	return append(appendText(b, `,"by":`, r.By), '}')
}

// announceVoid adds the event void if the next transaction of s is a record. The caller may have got the void
// transaction without a mark, and its filters may hide the record.
func (f *feed) announceVoid(s *source, next *waltz.Committed) {
	if next.Header != void.Header {
		return
	}
	r, valid := void.Parse(next)
	if kinds := f.selection.headers; !valid || kinds != nil && !slices.Contains(kinds, r.Header) {
		return
	}

	f.stream.Buffer = append(f.stream.Buffer, "event: void\n"...)
	b := appendNumber(f.beginEvent(), `{"partition":`, s.partition)
	b = appendNumber(b, `,"transaction_id":`, r.ID)
	f.stream.Buffer = append(appendVoid(b, r), transactionEnd...)
}
