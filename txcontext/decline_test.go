package txcontext_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// history is a log and a view whose answers are given in advance.
type history struct {
	txcontext.Log
	ends  []waltz.End
	marks []waltz.End
}

func takeFirst(all *[]waltz.End) waltz.End {
	first := (*all)[0]
	*all = (*all)[1:]
	return first
}

func (h *history) HighWaterMark(context.Context, waltz.Partition) (waltz.ID, error) {
	return takeFirst(&h.ends).ID, nil
}

func (h *history) EndForDecline(context.Context, waltz.Partition) (waltz.End, error) {
	return takeFirst(&h.ends), nil
}

func (h *history) WaitFor(context.Context, waltz.Partition, waltz.ID) error { return nil }

func (h *history) Snapshot(ctx context.Context, _ waltz.Partition, _ string, read func(context.Context, snapshot, txcontext.State) error) error {
	at := takeFirst(&h.marks)
	return read(ctx, snapshot{}, txcontext.State{Mark: at.ID, Stamp: at.Stamp, Done: waltz.None})
}

func TestNoDeclineDependsOnALostTransaction(t *testing.T) {
	type points = []waltz.End
	at := func(id waltz.ID, stamp waltz.Stamp) waltz.End { return waltz.End{ID: id, Stamp: stamp} }

	for name, c := range map[string]struct {
		marks, ends points
		lost        bool
	}{
		"the view is up to date":                    {points{at(5, 1)}, points{at(5, 1)}, false},
		"the view has no stamp":                     {points{at(5, 0)}, points{at(5, 1)}, false},
		"the log tells no stamp":                    {points{at(5, 1)}, points{at(5, 0)}, false},
		"an empty view has a stamp":                 {points{at(waltz.None, 7)}, points{at(waltz.None, 1)}, false},
		"the view catches up":                       {points{at(3, 1), at(5, 1)}, points{at(5, 1)}, false},
		"the log keeps growing":                     {points{at(3, 1), at(7, 1)}, points{at(5, 1), at(9, 1)}, false},
		"the log gets a new owner":                  {points{at(3, 1), at(7, 1), at(9, 2)}, points{at(5, 1), at(9, 2)}, false},
		"the log ends below the view":               {points{at(5, 1)}, points{at(4, 1)}, true},
		"the log is empty again":                    {points{at(0, 1)}, points{at(waltz.None, 0)}, true},
		"the log has reused the ID":                 {points{at(5, 1)}, points{at(5, 2)}, true},
		"the view catches up with the lost history": {points{at(3, 1), at(7, 1)}, points{at(5, 1), at(5, 1)}, true},
		"the view reaches a reused ID":              {points{at(3, 1), at(5, 1)}, points{at(5, 2), at(5, 2)}, true},
		"the new history overtakes the view":        {points{at(3, 1), at(7, 1), at(9, 1)}, points{at(5, 1), at(8, 2), at(8, 2)}, true},
	} {
		t.Run(name, func(t *testing.T) {
			h := &history{ends: c.ends, marks: c.marks}
			runner, err := txcontext.NewRunner(h, h, txcontext.Options{})
			require.NoError(t, err)
			defer runner.Close()

			_, err = runner.Run(t.Context(), withdraw(1, 1))

			if c.lost {
				require.ErrorIs(t, err, waltz.ErrDiverged)
				require.Equal(t, txcontext.NotDone, txcontext.OutcomeOf(err))
			} else {
				require.Equal(t, txcontext.Declined, txcontext.OutcomeOf(err), err)
			}
			require.Empty(t, h.marks)
			require.Empty(t, h.ends)
		})
	}
}
