package applier

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// A handler for several headers gets their transactions together, in the order of the log, with
// everything that the log knows about them.
func TestOnHeaders(t *testing.T) {
	for _, test := range []struct {
		headers []waltz.Header
		want    string
	}{
		{[]waltz.Header{1, 3}, "0:1 2:3 3:1"},
		{nil, "0:1 1:2 2:3 3:1"},
	} {
		var got []string
		h := OnHeaders(test.headers,
			func(c waltz.Committed) (string, error) { return fmt.Sprintf("%d:%d", c.ID, c.Header), nil },
			func(_ context.Context, _ int, rs []string) error { got = append(got, rs...); return nil },
			func(r string) []string { return []string{r} })
		b := newBatch([]handler{h.handler}, reading{})
		for id, header := range []waltz.Header{1, 2, 3, 1} {
			b.add(waltz.Committed{ID: waltz.ID(id), Header: header})
			b.mark = waltz.ID(id)
		}
		_, err := b.run(t.Context(), 0, b.above(waltz.None))
		require.NoError(t, err)
		require.Equal(t, test.want, strings.Join(got, " "))
		require.Equal(t, []string{"0:1"}, h.keys(b.buckets[0], 0))
	}
}

// Without idempotency keys, a context can't find out whether it was done already. So it is refused
// and not told that it was not.
func TestNoKeysRefusesContexts(t *testing.T) {
	a := &Applier[int, int]{engine: &engine{o: Options{Name: "report", NoKeys: true}, byNumber: []*partition{{}}}}
	err := a.Snapshot(t.Context(), 0, "order-7", func(context.Context, int, txcontext.State) error { return nil })
	require.ErrorContains(t, err, "view report has no idempotency keys")
	require.ErrorContains(t, a.EachKey(t.Context(), 0, nil), "view report has no idempotency keys")
	b := newBatch([]handler{}, reading{})
	b.noKeys = true
	b.add(waltz.Committed{Key: "order-7"})
	require.Empty(t, b.keys)
}
