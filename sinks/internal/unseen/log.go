package unseen

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/concern"
	"github.com/waltz-log/waltz/internal/skipped"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/waltz"
)

// Read observes the events of the log, until each name has occurred.
func (t *Tally) Read(ctx context.Context) error {
	for _, p := range t.Set {
		// The build says what to do about a part that the log has lost.
		if err := t.readPartition(ctx, p); err != nil && !errors.Is(err, waltz.ErrTrimmed) {
			return fmt.Errorf("look for the file's kinds and fields in partition %d: %w", p, err)
		}
	}
	return nil
}

func (t *Tally) readPartition(ctx context.Context, p waltz.Partition) error {
	if t.hasSeenAll() {
		return nil
	}
	mark := waltz.ID(t.Start[p])
	end, err := t.Log.HighWaterMark(ctx, p)
	if err != nil || end <= mark {
		return err
	}

	feed, err := t.Log.Subscribe(ctx, waltz.SubscribeOptions{Partition: p, From: mark + 1, Headers: xslices.Integers[waltz.Header](t.Sink.Headers)})
	if err != nil {
		return err
	}
	defer func() { _ = feed.Close() }() // it has only read

	for mark < end && !t.hasSeenAll() {
		batch, err := feed.Next(ctx, 0)
		if err != nil {
			return err
		}
		for i := range batch.Transactions {
			t.Observe(&batch.Transactions[i])
		}
		mark = batch.HighWaterMark
	}
	return nil
}

// judgeKinds contradicts a kind that no writer has declared and no event has, if the file does not account for a
// kind that has a similar name or takes locks.
func (t *Tally) judgeKinds(ctx context.Context) (all []Contradiction, _ error) {
	if len(t.missingKinds) == 0 {
		return nil, nil
	}
	locking, err := t.lockingKind(ctx)
	if err != nil {
		return nil, err
	}

	var others []string
	for header, name := range t.Kinds {
		if !slices.Contains(t.named, header) && !t.Coverage.Prefixes.Match(name) && !concern.IsOwnName(name) {
			others = append(others, name)
		}
	}
	slices.Sort(others)

	for _, name := range slices.Sorted(maps.Values(t.missingKinds)) {
		const text = "no event has the kind %q, and no writer has declared it, but the log has %q, which %s: correct the name"
		if similar := mistake.Nearest(name, others); similar != "" {
			all = append(all, Contradiction{Kind: name, Text: fmt.Sprintf(text, name, similar, "the file does not name")})
		} else if locking != "" {
			all = append(all, Contradiction{Kind: name, Text: fmt.Sprintf(text, name, locking, "takes locks and is not in source.ignore")})
		}
	}
	return all, nil
}

// lockingKind returns a kind that takes locks, and that the file does not name, or "". It does not judge a sink that
// begins late, because the missing kind may be in the part before.
func (t *Tally) lockingKind(ctx context.Context) (string, error) {
	if t.Coverage.Kinds == nil || slices.Max(t.Start) != int64(waltz.None) {
		return "", nil
	}
	search := skipped.Search{
		Log: t.Log, Coverage: t.Coverage,
		Checkpoint: func(context.Context, waltz.Partition) (*viewstate.Checkpoint, error) { return nil, nil },
		IsVoid:     func(context.Context, waltz.Partition, waltz.ID) (bool, error) { return false, nil },
	}
	search.Coverage.Kinds = t.named
	defer search.Close()

	for _, p := range t.Set {
		var end viewstate.StampedMark
		var err error
		end.Partition = p
		if end.HighWaterMark, err = t.Log.HighWaterMark(ctx, p); err != nil {
			return "", err
		}

		found, err := search.First(ctx, &end)
		if err != nil {
			return "", err
		}
		if found != nil {
			return found.Kind, nil
		}
	}
	return "", nil
}
