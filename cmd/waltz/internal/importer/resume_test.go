package importer

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/importindex"
	"github.com/waltz-log/waltz/waltz"
)

// trimmedLog has lost the transactions before start.
type trimmedLog struct {
	*waltz.Client
	start waltz.ID
}

func (l trimmedLog) Bounds(ctx context.Context, p waltz.Partition) (waltz.Bounds, error) {
	b, err := l.Client.Bounds(ctx, p)
	b.LocalStart = l.start
	return b, err
}

func (l trimmedLog) Subscribe(ctx context.Context, o waltz.SubscribeOptions) (*waltz.Subscription, error) {
	if o.From < l.start {
		return nil, waltz.ErrTrimmed
	}
	return l.Client.Subscribe(ctx, o)
}

// earlierRelease makes an import write as release 0.4.0 does: with three locks, and without an index.
type earlierRelease struct{ *waltz.Client }

func (l earlierRelease) Limits() waltz.Limits {
	limits := l.Client.Limits()
	limits.LocksMax = 3
	return limits
}

func (earlierRelease) ImportIndex(context.Context, waltz.Partition, []byte) ([]byte, error) {
	return nil, nil
}

// fileOf returns n rows. Files of different lengths have different first rows.
func fileOf(n int) []string { return numbered(2 * n)[n:] }

func TestTheIndexReplacesTheArchive(t *testing.T) {
	t.Parallel()
	c := newLog(t, 1)
	old := Options{ID: "old"}
	old.Rows.KeyField = "k"
	must(t, 10, earlierRelease{c}, numbered(10), old)
	must(t, 5, c, numbered(5), Options{})
	log := trimmedLog{c, 10}
	_, err := run(t, log, numbered(13)[1:], old)
	require.ErrorIs(t, err, errOtherImport)
	must(t, 2, log, numbered(12), old)
	must(t, 0, trimmedLog{c, 15}, numbered(5), Options{})
	must(t, 1, trimmedLog{c, 15}, numbered(6), Options{})
	must(t, 6, trimmedLog{c, 15}, fileOf(6), Options{})
}

func TestWhatTheIndexLacksIsNeverGuessed(t *testing.T) {
	t.Parallel()
	c := newLog(t, 1)
	must(t, 10, earlierRelease{c}, fileOf(10), Options{})
	log := trimmedLog{c, 5}
	_, err := run(t, log, fileOf(3), Options{})
	require.ErrorContains(t, err, "give --skip-archive")
	_, err = run(t, log, fileOf(10), Options{SkipArchive: true})
	require.ErrorContains(t, err, "only the missing rows")
	must(t, 3, log, fileOf(3), Options{SkipArchive: true})
	must(t, 0, log, fileOf(3), Options{})
	_, err = run(t, log, fileOf(4), Options{})
	require.ErrorContains(t, err, "give --skip-archive")

	must(t, 0, c, fileOf(10), Options{}) // the archive is back
	must(t, 4, log, fileOf(4), Options{})
}

func TestAnEvictedImportIsFoundInTheLog(t *testing.T) {
	t.Parallel()
	c := newLog(t, 1)
	must(t, 2, earlierRelease{c}, fileOf(2), Options{})
	must(t, 3, c, fileOf(3), Options{})
	overflowIndex(t, c)
	must(t, 0, c, fileOf(2), Options{})
	must(t, 0, trimmedLog{c, 600}, fileOf(3), Options{})
	must(t, 4, trimmedLog{c, 600}, fileOf(4), Options{})
}

func TestAnIndexOfAnotherHistoryIsIgnored(t *testing.T) {
	t.Parallel()
	c := newLog(t, 1)
	must(t, 3, c, numbered(3), Options{})
	for _, next := range []waltz.ID{3, 100} {
		_, err := c.ImportIndex(t.Context(), 0, (&importindex.Index{Next: next, Stamp: 1<<63 - 1}).Encode())
		require.NoError(t, err)
		must(t, 0, c, numbered(3), Options{})
		must(t, 0, trimmedLog{c, 3}, numbered(3), Options{})
	}
}

// Row 0 comes after later rows if it was refused for its key. The index may have evicted those by then.
func TestALateFirstRowHidesNoOthers(t *testing.T) {
	t.Parallel()
	c := newLog(t, 1)
	locks := locksOf("late")
	appendRow := func(n int64) {
		taken := []waltz.Lock{locks.member.ID(0).Append(), locks.row.Int(n).Write(), locks.hash.ID(0).Append()}
		end, err := c.HighWaterMark(t.Context(), 0)
		require.NoError(t, err)
		_, err = c.Append(t.Context(), 0, waltz.Transaction{Locks: taken, Unseen: end + 1})
		require.NoError(t, err)
	}
	appendRow(1)
	overflowIndex(t, c)
	appendRow(0)
	p := partition{im: &Import{log: c, locks: locks, o: Options{Timeout: time.Minute}}, rows: 2, mark: waltz.None}
	require.NoError(t, p.resume(t.Context()))
	require.Zero(t, p.missing())
}

// overflowIndex appends 600 transactions that look like rows of as many imports.
func overflowIndex(t *testing.T, c *waltz.Client) {
	txs := make([]waltz.Transaction, 600)
	for i := range txs {
		name := waltz.LockName(fmt.Sprint("account ", i))
		txs[i].Locks = []waltz.Lock{name.ID(0).Append(), name.ID(1).Append(), name.ID(2).Append()}
	}
	_, err := c.AppendBatch(t.Context(), 0, txs)
	require.NoError(t, err)
}
