package expiry

import (
	"context"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// row is a key that the view has.
type row struct {
	key string
	id  waltz.ID
}

// numbers has the number under which each partition's keys are stored.
type numbers map[waltz.Partition]viewstate.Number

// need waits until the database has a transaction. The sweep then uses no state that lacks it.
func (s *sweep) need(ctx context.Context, p waltz.Partition, id waltz.ID) error {
	if had, has := s.needed[p]; id == waltz.None || has && had >= id {
		return nil
	}
	s.needed[p] = id
	return s.Tables.WaitFor(ctx, p, id)
}

// work is what a sweep does in one state of the database.
type work func(ctx context.Context, v model.View, n numbers) error

// checked calls do unless a state lacks what the sweep needs, as after a failover.
func (s *sweep) checked(do work) func(context.Context, model.View) error {
	return func(ctx context.Context, v model.View) error {
		marks, err := viewstate.On(v.Conn(), v.Dialect).Marks(ctx, viewstate.Service(s.Service))
		if err != nil {
			return err
		}
		n := numbers{}
		for _, m := range marks {
			if id, needed := s.needed[m.Partition]; needed && m.HighWaterMark < id {
				return errBehind
			}
			n[m.Partition] = m.Number
		}
		return do(ctx, v, n)
	}
}

func (s *sweep) read(ctx context.Context, do work) error {
	return s.Tables.Borrow(ctx, func() error { return s.Tables.AnySnapshot(ctx, s.checked(do)) })
}

// pageRows is the number of keys that are read and deleted at once.
const pageRows = 500

// page returns the first rows of a range in a partition.
func (s *sweep) page(ctx context.Context, p waltz.Partition, keys reaction.Keys, limit int) (page []row, _ error) {
	err := s.read(ctx, func(ctx context.Context, v model.View, n numbers) error {
		r := viewstate.KeyRange{Numbers: []viewstate.Number{n[p]}, From: keys.From, To: keys.To, Limit: limit}
		return viewstate.On(v.Conn(), v.Dialect).Keys(ctx, r, func(key string, id waltz.ID) { page = append(page, row{key, id}) })
	})
	return page, err
}

// eachPage calls do for the rows of a range in a partition. do may change the page.
func (s *sweep) eachPage(ctx context.Context, p waltz.Partition, keys reaction.Keys, do func([]row) error) error {
	for keys.From <= keys.To {
		page, err := s.page(ctx, p, keys, pageRows)
		if err != nil || len(page) == 0 {
			return err
		}
		keys.From = page[len(page)-1].key + " "
		if err := do(page); err != nil || len(page) < pageRows {
			return err
		}
	}
	return nil
}

// filter returns those rows of a page that are to be deleted.
type filter func(ctx context.Context, page []row) ([]row, error)

// where returns the filter that selects each row by itself.
func where(expired func(row) bool) filter {
	return func(_ context.Context, page []row) ([]row, error) {
		return slices.DeleteFunc(page, func(r row) bool { return !expired(r) }), nil
	}
}

func before(id waltz.ID) filter { return where(func(r row) bool { return r.id < id }) }

// progressEvery is the time between two log lines of a sweep.
const progressEvery = time.Minute

// delete deletes the rows of a range in a partition that a filter selects, or with nil all of them.
// It leaves the database to others for at least half of the time.
func (s *sweep) delete(ctx context.Context, p waltz.Partition, keys reaction.Keys, expired filter) error {
	return s.eachPage(ctx, p, keys, func(page []row) (err error) {
		if expired != nil {
			page, err = expired(ctx, page)
		}
		if err != nil || len(page) == 0 {
			return err
		}
		all := xslices.Map(page, func(r row) string { return r.key })
		began := time.Now()
		err = s.Tables.Aside(ctx, true, s.checked(func(ctx context.Context, tx model.View, n numbers) error {
			return viewstate.On(tx.Conn(), tx.Dialect).ExpireKeys(ctx, n[p], all)
		}))
		if err != nil {
			return err
		}
		s.deleted += len(all)
		if time.Since(s.told) >= progressEvery {
			s.told = time.Now()
			s.Logger.Info("deleting expired idempotency keys", "partition", s.partition, "deleted", s.deleted)
		}
		return retry.Sleep(ctx, time.Since(began))
	})
}
