package releases

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// brief returns a context for a call that must not succeed.
func brief(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	t.Cleanup(cancel)
	return ctx
}

func sumOf(ctx context.Context, s sqlite.Snapshot) (sum int, err error) {
	err = s.QueryRowContext(ctx, `SELECT coalesce(sum(amount), 0) FROM entries`).Scan(&sum)
	return sum, err
}

// sum reads the tables of an instance on SQLite.
func (in *instance) sum(ctx context.Context) (sum int, err error) {
	err = in.view.(*sqlite.View).Snapshot(ctx, 0, "", func(ctx context.Context, s sqlite.Snapshot, _ txcontext.State) (err error) {
		sum, err = sumOf(ctx, s)
		return err
	})
	return sum, err
}

func TestAWaitingInstanceGivesNoSnapshot(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	s.put(paid, 1, account)
	refund := s.put(refunded, 2, account)
	old := s.start(options(), on(paid))
	old.waitsBefore(refund)

	_, err := old.sum(brief(t))
	var outdated *applier.OutdatedError
	require.ErrorAs(t, err, &outdated)
	require.Equal(t, refund, outdated.ID)

	s.start(options(), on(paid), on(refunded))
	sum, err := old.sum(patient(t))
	require.NoError(t, err)
	require.Equal(t, 3, sum)
}

// cacheSum keeps the sum of an instance in memory, and knows only what a payment adds. The result reads the
// sum after a transaction.
func (s *site) cacheSum(in *instance) func(context.Context, waltz.ID) (int, error) {
	total := memory.NewEntity("total", func(ctx context.Context, s sqlite.Snapshot, _ []int) (map[int]int, error) {
		sum, err := sumOf(ctx, s)
		return map[int]int{0: sum}, err
	})
	cache, err := memory.New(applier.FromClient(s.client), in.view.(*sqlite.View), memory.Options{
		Headers: []waltz.Header{paid.Header}, CheckEvery: time.Hour,
		Changes: func(c waltz.Committed) ([]memory.Change, error) {
			r, err := paid.Decode(c)
			return []memory.Change{total.Becomes(0, func(sum int) int { return sum + r.Value.Amount })}, err
		},
	})
	require.NoError(s.t, err)
	s.t.Cleanup(parallel.Start(context.Background(), func(ctx context.Context) { assert.NoError(s.t, cache.Run(ctx)) }))

	return func(ctx context.Context, after waltz.ID) (sum int, err error) {
		if err := cache.WaitFor(ctx, 0, after); err != nil {
			return 0, err
		}
		err = cache.Snapshot(ctx, 0, "", func(ctx context.Context, r *memory.Reads[sqlite.Snapshot], _ txcontext.State) (err error) {
			sum, err = total.Get(ctx, r, 0)
			return err
		})
		return sum, err
	}
}

func TestMemoryNeverServesWithoutAnUnknownTransaction(t *testing.T) {
	t.Parallel()
	type withFee struct{ Amount, Fee int }
	for name, put := range map[string]func(*site) waltz.ID{
		"kind":  func(s *site) waltz.ID { return s.put(refunded, 2, account) },
		"field": func(s *site) waltz.ID { return s.putJSON(paid, `{"amount":2,"fee":5}`, account) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, newSQLite(t))
			first := s.put(paid, 1, account)
			read := s.cacheSum(s.start(options(), on(paid)).reaches(first))
			sum, err := read(patient(t), first)
			require.NoError(t, err)
			require.Equal(t, 1, sum)

			unknown := put(s)
			_, err = read(brief(t), unknown)
			require.ErrorIs(t, err, context.DeadlineExceeded)

			s.start(options(), on(waltz.NewKind[withFee]("paid")), on(refunded))
			sum, err = read(patient(t), unknown)
			require.NoError(t, err)
			require.Equal(t, 3, sum)
		})
	}
}

func TestMemoryRefusesAWrapperThatHidesWhatTheViewUnderstands(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	in, err := s.open(options(), on(paid))
	require.NoError(t, err)
	tables := struct{ memory.Tables[sqlite.Snapshot] }{in.view.(*sqlite.View)}

	_, err = memory.New(applier.FromClient(s.client), tables, memory.Options{Changes: func(waltz.Committed) ([]memory.Change, error) { return nil, nil }})

	require.ErrorContains(t, err, "Understands")
}

func TestMemoryKeepsNoValueOfALoadThatHasIgnoredATimeout(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	in := s.start(options(), on(paid)).reaches(s.put(paid, 1, account))
	total := memory.NewEntity("total", func(ctx context.Context, s sqlite.Snapshot, _ []int) (map[int]int, error) {
		late, cancel := context.WithDeadline(ctx, time.Time{})
		defer cancel()
		sum, _ := sumOf(late, s)
		return map[int]int{0: sum}, nil
	})
	cache, err := memory.New(applier.FromClient(s.client), in.view.(*sqlite.View), memory.Options{
		Changes: func(waltz.Committed) ([]memory.Change, error) { return nil, nil },
	})
	require.NoError(t, err)
	defer parallel.Start(t.Context(), func(ctx context.Context) { assert.NoError(t, cache.Run(ctx)) })()

	err = cache.Snapshot(patient(t), 0, "", func(ctx context.Context, r *memory.Reads[sqlite.Snapshot], _ txcontext.State) error {
		_, err := total.Get(ctx, r, 0)
		return err
	})

	require.ErrorIs(t, err, context.DeadlineExceeded)
}
