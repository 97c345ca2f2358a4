package tasks

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestRequestsCountTheirResults(t *testing.T) {
	log := waltztest.New(t, 1)
	db := "sqlite://" + filepath.Join(t.TempDir(), "view.db")
	type invited struct{ Guest int }
	var mended atomic.Bool
	o := service.Options{Name: "party", Log: waltztest.Address, Schemes: []waltz.Scheme{log.Scheme()}, Database: sqlite.At(db), Logger: slog.New(slog.DiscardHandler)}
	s, err := service.Open(t.Context(), o,
		service.Apply("invited", func(*service.Writes, invited) {}),
		service.Effect("mail", func(_ context.Context, _ string, i invited) (any, error) {
			if mended.Load() && i.Guest > 0 {
				return nil, nil
			}
			return nil, errors.New("mailbox full")
		}).With(service.ReactionOptions{Attempts: 1}))
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(t, s.Run(ctx)) })
	stop := func() { cancel(); running.Wait() }
	defer stop()

	const guests = 140 // more than a lane takes at once
	var ids []waltz.ID
	for guest := range guests {
		res, err := s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(invited{guest}) })
		require.NoError(t, err)
		ids = append(ids, res.ID)
	}

	letters, err := servicedb.OpenLetters(ctx, db)
	require.NoError(t, err)
	rows := letters.Rows("")
	require.NoError(t, letters.Close())
	request := func(id waltz.ID, do func(*Request)) (result Result) {
		require.NoError(t, With(t.Context(), letters, rows, Options{Partition: -1, ID: id, Limit: context.WithCancel}, func(set *Set) error {
			r, err := set.NewRequest(t.Context())
			do(r)
			result = r.Result
			return err
		}))
		return result
	}
	ask := func(step reaction.Step, id waltz.ID, patience time.Duration) Result {
		return request(id, func(r *Request) {
			require.NoError(t, r.Send(t.Context(), log.Client(), step))
			require.NoError(t, r.Await(t.Context(), patience, func(string) {}))
		})
	}
	require.Eventually(t, func() bool { return request(waltz.None, func(*Request) {}).Asked == guests }, time.Minute, 20*time.Millisecond)

	request(waltz.None, func(r *Request) {
		require.ErrorContains(t, r.Send(ctx, waltztest.New(t, 1).Client(), reaction.Retry), "follows the log")
	})
	require.Equal(t, Result{Asked: 1, Failed: 1}, ask(reaction.Retry, ids[1], time.Minute))
	require.Equal(t, Result{Asked: 1, Done: 1}, ask(reaction.Discard, ids[2], time.Minute))
	mended.Store(true)
	require.Equal(t, Result{Asked: 139, Done: 138, Failed: 1}, ask(reaction.Retry, waltz.None, time.Minute))
	stop()
	require.Equal(t, Result{Asked: 1, Waiting: 1}, ask(reaction.Discard, waltz.None, time.Millisecond))
}
