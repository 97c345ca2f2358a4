package capture

import (
	"context"
	"encoding/json"
	"iter"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
)

// holedLog has a manifest at 2, and commits up to 9, apart from its holes.
type holedLog struct{ holes waltz.Holes }

func (holedLog) Bounds(context.Context, waltz.Partition) (waltz.Bounds, error) {
	return waltz.Bounds{LocalStart: 8, HighWaterMark: 9}, nil
}

func (l holedLog) Retention(context.Context) (waltz.Retention, error) {
	return waltz.Retention{Holes: l.holes}, nil
}

func (l holedLog) Read(_ context.Context, p waltz.Partition, first, last waltz.ID) iter.Seq2[waltz.Committed, error] {
	return func(yield func(waltz.Committed, error) bool) {
		for id := first; id <= last; id++ {
			var err error
			c := waltz.Committed{ID: id}
			c.Header = Name("shop").Header(KindCommit)
			c.Data = (&Commit{Manifest: 2, FirstPart: waltz.None}).Append(nil)
			if id == 2 {
				c.Header = Name("shop").Header(KindManifest)
				c.Data, err = json.Marshal(Manifest{Format: Format})
			}
			if _, lost := l.holes.At(p, id); lost {
				err = waltz.ErrTrimmed
			}
			if !yield(c, err) {
				return
			}
		}
	}
}

func TestACaptureBeginsAfterTheLastHole(t *testing.T) {
	for first, hasManifest := range map[waltz.ID]bool{2: false, 3: true} {
		head, err := Reader{Log: holedLog{waltz.Holes{{First: first, Last: 5}}}, Name: "shop"}.Head(t.Context())
		require.NoError(t, err)
		require.EqualValues(t, 6, head.Bounds.First)
		require.Equal(t, hasManifest, head.Manifest != nil)
	}
}
