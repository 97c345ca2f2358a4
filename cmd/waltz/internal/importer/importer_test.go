package importer

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/zeebo/xxh3"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/cmd/waltz/internal/rowfile"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/storage"
	"github.com/waltz-log/waltz/waltz"
)

// newLog returns a client of a real log in memory.
func newLog(t *testing.T, partitions int) *waltz.Client {
	c, err := waltz.Dial(t.Context(), fmt.Sprint("file:///log?partitions=", partitions), waltz.Options{Schemes: []waltz.Scheme{embedded.NewScheme(embedded.Options{
		FS: vfs.NewMem(), Storage: storage.Options{JournalFileBytes: 1 << 20},
	})}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, c.Close()) })
	return c
}

func numbered(n int) (lines []string) {
	for i := range n {
		lines = append(lines, fmt.Sprintf(`{"n":%d,"p":%d,"k":"k%d"}`, i, i%3, i*i%997))
	}
	return lines
}

func checked(ctx context.Context, t *testing.T, log Log, lines []string, o Options) (*Import, error) {
	file, err := rowfile.Open(ctx, "-", strings.NewReader(strings.Join(lines, "\n")))
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { require.NoError(t, file.Close()) })
	if o.Timeout = time.Minute; o.Warn == nil {
		o.Warn = func(text string) { t.Error(text) }
	}
	im := New(log, file, o)
	return im, im.Check(ctx)
}

func run(t *testing.T, log Log, lines []string, o Options) (appended int64, err error) {
	im, err := checked(t.Context(), t, log, lines, o)
	if err != nil {
		return 0, err
	}
	err = im.Append(t.Context())
	return im.Appended(), err
}

func must(t *testing.T, want int64, log Log, lines []string, o Options) {
	t.Helper()
	appended, err := run(t, log, lines, o)
	require.NoError(t, err)
	require.Equal(t, want, appended)
}

// data returns the data of a partition, without that of other writers.
func data(t *testing.T, c *waltz.Client, p waltz.Partition) (all []string) {
	for tx, err := range c.Read(t.Context(), p, 0, 1<<62) {
		require.NoError(t, err)
		if len(tx.Data) > 0 {
			all = append(all, string(tx.Data))
		}
	}
	return all
}

// requireSpread checks that each of three partitions has its lines of numbered, once and in order.
func requireSpread(t *testing.T, c *waltz.Client, lines []string) {
	t.Helper()
	for p := range 3 {
		var want []string
		for i := p; i < len(lines); i += 3 {
			want = append(want, lines[i])
		}
		require.Equal(t, want, data(t, c, waltz.Partition(p)))
	}
}

var spread = rowfile.Options{PartitionField: "p"}

func TestAFileIsKnownByItsFirstRowOrItsID(t *testing.T) {
	t.Parallel()
	c, lines := newLog(t, 3), numbered(100)
	must(t, 40, c, lines[:40], Options{Rows: spread})
	must(t, 60, c, lines, Options{Rows: spread})
	must(t, 0, c, lines, Options{Rows: spread})
	for _, other := range [][]string{lines[:99], {lines[0], lines[4]}, slices.Concat(lines[:1], lines[4:], lines[1:4])} {
		_, err := run(t, c, other, Options{Rows: spread})
		require.ErrorContains(t, err, "If this is another file, give it a new --id")
	}
	requireSpread(t, c, lines)
	must(t, 99, c, lines[:99], Options{ID: "another", Rows: spread})

	c = newLog(t, 3)
	growing := Options{ID: "growing", Rows: spread}
	for _, step := range [][2]int{{1, 1}, {40, 39}, {40, 0}, {100, 60}, {40, 0}} {
		must(t, int64(step[1]), c, lines[:step[0]], growing)
	}
	requireSpread(t, c, lines)
}

// formerID returns the ID that releases up to 0.9.0 have given a file of JSON Lines.
func formerID(lines []string) string {
	var hashes []byte
	for _, line := range lines {
		hashes = binary.LittleEndian.AppendUint64(hashes, xxh3.HashString(line))
	}
	return fmt.Sprintf("%x", xxh3.Hash128(hashes).Bytes())
}

func TestImportsOfEarlierReleasesAreContinued(t *testing.T) {
	t.Parallel()
	require.Equal(t, "8c34a66c3707fc8000be0e0615027bba", formerID([]string{`{"a":1}`}))

	c, lines := newLog(t, 3), numbered(100)
	must(t, 20, c, lines[:20], Options{ID: formerID(lines[:50]), Rows: spread}) // it was killed
	must(t, 30, c, lines[:50], Options{Rows: spread})
	must(t, 20, c, lines[:70], Options{Rows: spread})
	must(t, 30, c, lines, Options{Rows: spread})
	requireSpread(t, c, lines)

	c = newLog(t, 1)
	must(t, 100, earlierRelease{c}, lines, Options{ID: formerID(lines)})
	overflowIndex(t, c)
	must(t, 0, c, lines, Options{})
}

// Release 0.9.0 has skipped the title without a flag, and has given the two rows this ID.
func TestATitledFileOfAnEarlierReleaseIsContinued(t *testing.T) {
	t.Parallel()
	c, lines := newLog(t, 1), []string{"Sales", "id; city", `1; "Porto, PT"`, "2; Faro"}
	second := rowfile.Options{HeaderLine: 2}
	must(t, 1, c, lines[:3], Options{ID: "a65c8c86bc3ffe53f34c77647b3d7fb1", Rows: second}) // it was killed

	_, err := run(t, c, lines, Options{})
	require.ErrorContains(t, err, `"Sales", is a title`)
	must(t, 1, c, lines, Options{Rows: second})
	require.Equal(t, []string{`{"id":"1","city":"Porto, PT"}`, `{"id":"2","city":"Faro"}`}, data(t, c, 0))
}

// What a log has of an import must be found by all later releases.
func TestTheLocksOfARowNeverChange(t *testing.T) {
	t.Parallel()
	c := newLog(t, 1)
	for text, want := range map[string]string{`{"a":1}`: "8c34a66c3707fc8000be0e0615027bba", "a,B\n1,\n": "bc9312287d41a57a7f1b2a71e58a952e"} {
		im, err := checked(t.Context(), t, c, []string{text}, Options{})
		require.NoError(t, err)
		require.Equal(t, want, im.ID())
	}
	must(t, 2, c, numbered(2), Options{ID: "x", Rows: rowfile.Options{Kind: "7", KeyField: "k"}})
	txs, err := c.Fetch(t.Context(), 0, []waltz.ID{1})
	require.NoError(t, err)
	for name, id := range map[waltz.LockName]uint64{"waltz.bookkeeping": 0, "waltz import x": 0, "waltz import row x": 1, "waltz import hash x": 15298136313502103411} {
		require.True(t, txs[0].Took(name.ID(id)), name)
	}
}

func TestOtherRowsUnderTheSameIDAreRefused(t *testing.T) {
	t.Parallel()
	c, lines := newLog(t, 3), numbered(100)
	must(t, 50, c, lines[:50], Options{ID: "x", Rows: spread})
	edited := numbered(100)
	edited[3] = `{"p":0}`
	for name, tc := range map[string]struct {
		lines []string
		o     rowfile.Options
	}{
		"edited": {edited, spread}, "edited, as long": {edited[:50], spread}, "edited, shorter": {edited[:10], spread}, "only the new rows": {lines[50:], spread},
		"kind": {lines, rowfile.Options{PartitionField: "p", Kind: "7"}}, "key": {lines, rowfile.Options{PartitionField: "p", KeyField: "n"}}, "partition": {lines, rowfile.Options{}},
	} {
		_, err := run(t, c, tc.lines, Options{ID: "x", Rows: tc.o})
		require.ErrorContains(t, err, `the log has another import with the ID "x"`, name)
	}
	requireSpread(t, c, lines[:50])

	must(t, 1, c, lines[:1], Options{})
	other := waltz.Partition(1)
	_, err := run(t, c, lines[:1], Options{Rows: rowfile.Options{Partition: &other}})
	require.ErrorContains(t, err, "partition 0 has rows of it that this file lacks")
}

func TestABadRowAppendsNothing(t *testing.T) {
	t.Parallel()
	c := newLog(t, 1)
	_, err := run(t, c, append(numbered(5), strings.Repeat("x\n", 100)), Options{})
	require.ErrorContains(t, err, "nothing was appended:\nline 6: want a JSON object")
	require.ErrorContains(t, err, "line 15: want a JSON object, which begins with {\nand more")
	require.Empty(t, data(t, c, 0))
}

func TestAFileThatChangesAfterItsCheckIsRefused(t *testing.T) {
	t.Parallel()
	c, name := newLog(t, 1), filepath.Join(t.TempDir(), "rows")
	for text, refused := range map[string]bool{"{\"a\":2}\n": true, "": true, "{\"a\":1}\n{\"a\":": false} {
		require.NoError(t, os.WriteFile(name, []byte("{\"a\":1}\n"), 0o600))
		file, err := rowfile.Open(t.Context(), name, nil)
		require.NoError(t, err)
		im := New(c, file, Options{ID: "id" + text, Timeout: time.Minute})
		require.NoError(t, im.Check(t.Context()))
		require.NoError(t, os.WriteFile(name, []byte(text), 0o600))
		require.Equal(t, refused, im.Append(t.Context()) != nil, text)
		require.NoError(t, file.Close())
	}
	require.Equal(t, []string{`{"a":1}`}, data(t, c, 0))
}

// intercepted is a log whose batches go through a function.
type intercepted struct {
	*waltz.Client
	batch func(ctx context.Context, p waltz.Partition, txs []waltz.Transaction) ([]waltz.ID, error)
}

func (l intercepted) AppendBatch(ctx context.Context, p waltz.Partition, txs []waltz.Transaction) ([]waltz.ID, error) {
	return l.batch(ctx, p, txs)
}

func unanswered(txs []waltz.Transaction) ([]waltz.ID, error) {
	ids := make([]waltz.ID, len(txs))
	for i := range ids {
		ids[i] = waltz.None
	}
	return ids, waltz.ErrUnavailable
}

// Three processes import one file. Their messages are cut off, lose their answers, and arrive again
// later. Another writer is in between.
func TestRowsComeOnceAndInOrderThroughFailures(t *testing.T) {
	t.Parallel()
	for seed, o := range []rowfile.Options{spread, {PartitionField: "p", KeyField: "k"}, {PartitionField: "p", KeyField: "n"}} {
		c, lines := newLog(t, 3), numbered(1500)
		var mu sync.Mutex
		random, late := rand.New(rand.NewPCG(uint64(seed), 0)), map[waltz.Partition][]waltz.Transaction{}
		log := intercepted{c, func(ctx context.Context, p waltz.Partition, txs []waltz.Transaction) ([]waltz.ID, error) {
			mu.Lock()
			fault, some, old := random.IntN(4), txs[:1+random.IntN(min(len(txs), 60))], late[p]
			if fault == 0 {
				late[p] = some
			}
			mu.Unlock()
			switch fault {
			case 0:
				return unanswered(txs)
			case 1:
				_, _ = c.AppendBatch(ctx, p, some) // its answer is lost
				return unanswered(txs)
			case 2:
				_, _ = c.AppendBatch(ctx, p, old) // nobody waits for its answer
				_, _ = c.Append(ctx, p, waltz.Transaction{})
			}
			return c.AppendBatch(ctx, p, some)
		}}
		var g errgroup.Group
		for range 3 {
			g.Go(func() error {
				_, err := run(t, log, lines, Options{Rows: o})
				return err
			})
		}
		require.NoError(t, g.Wait())
		requireSpread(t, c, lines)
	}
}

func TestRowsKeepTheirOrderIfAKeyRepeats(t *testing.T) {
	t.Parallel()
	var lines []string
	for i := range 200 {
		lines = append(lines, fmt.Sprintf(`{"n":%d,"k":"k%d"}`, i, i-i%10/9*2))
	}
	c := newLog(t, 1)
	must(t, 200, c, lines, Options{Rows: rowfile.Options{KeyField: "k"}})
	require.Equal(t, lines, data(t, c, 0))
}

func TestTwoRunsAtOnceShareTheRows(t *testing.T) {
	t.Parallel()
	c, lines := newLog(t, 3), numbered(100)
	second, err := checked(t.Context(), t, c, lines, Options{ID: "x", Rows: spread})
	require.NoError(t, err)
	other, err := checked(t.Context(), t, c, lines[3:], Options{ID: "x", Rows: spread})
	require.NoError(t, err)
	must(t, 100, c, lines, Options{ID: "x", Rows: spread})
	require.NoError(t, second.Append(t.Context()))
	require.Zero(t, second.Appended())
	require.ErrorContains(t, other.Append(t.Context()), "another import")
	requireSpread(t, c, lines)
}

// Another writer takes a row's key just before its message. Then the importer is killed.
func TestARowThatIsRefusedForItsKeyComesLater(t *testing.T) {
	t.Parallel()
	c, lines := newLog(t, 1), numbered(5)
	var warnings []string
	o := Options{Rows: rowfile.Options{KeyField: "k"}, Warn: func(text string) { warnings = append(warnings, text) }}
	first := true
	_, err := run(t, intercepted{c, func(ctx context.Context, p waltz.Partition, txs []waltz.Transaction) ([]waltz.ID, error) {
		if !first {
			return nil, waltz.ErrClosed
		}
		first = false
		_, wrong := c.Append(ctx, p, waltz.Transaction{Key: "k1"})
		ids, err := c.AppendBatch(ctx, p, txs)
		return ids, errors.Join(wrong, err)
	}}, lines, o)
	require.ErrorIs(t, err, waltz.ErrClosed)
	require.Equal(t, []string{"line 2 comes after later rows, because another writer has used its key at the same moment"}, warnings)
	must(t, 1, c, lines, o)
	must(t, 0, c, lines, o)
	require.Equal(t, []string{lines[0], lines[2], lines[3], lines[4], lines[1]}, data(t, c, 0))
}

func TestALogThatTakesNothingEndsTheImport(t *testing.T) {
	t.Parallel()
	var im *Import
	im, err := checked(t.Context(), t, intercepted{newLog(t, 1), func(_ context.Context, _ waltz.Partition, txs []waltz.Transaction) ([]waltz.ID, error) {
		im.o.Timeout = 0
		return unanswered(txs)
	}}, numbered(1), Options{})
	require.NoError(t, err)
	require.ErrorContains(t, im.Append(t.Context()), "line 1: ")
	require.Zero(t, im.Appended())
}
