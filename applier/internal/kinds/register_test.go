package kinds

import (
	"context"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

func TestANewHandlerIsRefusedIfTheLogCantBeSearched(t *testing.T) {
	const refunded waltz.Header = -1
	facts := viewstate.KindFacts{}
	for h := range waltz.Header(viewstate.SkippedMax) {
		facts[fact(h, viewstate.Skipped)] = "0:0"
	}
	marks := []viewstate.Mark{{HighWaterMark: 9000}}
	r := &Register{
		Release: Release{Handles: map[waltz.Header]string{refunded: "refunded"}},
		Logger:  slog.New(slog.DiscardHandler),
		Search: func(context.Context, viewstate.Mark, []waltz.Header) (map[waltz.Header]waltz.ID, error) {
			return nil, waltz.ErrTrimmed
		},
	}

	_, err := r.forgottenSkips(t.Context(), facts, marks)
	require.ErrorIs(t, err, waltz.ErrTrimmed)
	require.ErrorContains(t, err, "FromNowOn")

	r.Release.FromNowOn = map[waltz.Header]bool{refunded: true}
	_, err = r.forgottenSkips(t.Context(), facts, marks)
	require.NoError(t, err)
}
