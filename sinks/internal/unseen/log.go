package unseen

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/concern"
	"github.com/waltz-log/waltz/internal/logscan"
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
	end, err := t.Log.HighWaterMark(ctx, p)
	if err != nil {
		return err
	}

	o := waltz.SubscribeOptions{Partition: p, From: waltz.ID(t.Start[p]) + 1, Headers: xslices.Integers[waltz.Header](t.Sink.Headers)}
	_, err = logscan.Read(ctx, t.Log, o, end, func(c *waltz.Committed) bool {
		t.Observe(c)
		return !t.hasSeenAll()
	})
	return err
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
		if t.isUnnamed(header) {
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

	found := ""
	visit := func(c *waltz.Committed) bool {
		if t.isUnnamed(c.Header) && concern.TakesLocks(c) {
			found = cmp.Or(t.Kinds[c.Header], strconv.Itoa(int(c.Header)))
		}
		return found == ""
	}
	for _, p := range t.Set {
		end, err := t.Log.HighWaterMark(ctx, p)
		if err != nil {
			return "", err
		}
		_, err = logscan.ReadKept(ctx, t.Log, waltz.SubscribeOptions{Partition: p, HeadersOnly: true}, end, visit)
		if err != nil || found != "" {
			return found, err
		}
	}
	return "", nil
}

// isUnnamed reports whether the file neither reads nor ignores a kind of the application.
func (t *Tally) isUnnamed(h waltz.Header) bool {
	return !slices.Contains(t.named, h) && !concern.IsOwnHeader(h) && !t.Coverage.Prefixes.Match(t.Kinds[h])
}
