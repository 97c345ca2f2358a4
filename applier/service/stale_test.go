package service_test

import (
	"context"
	"errors"
	"net"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/waltz"
)

// cuttable returns the site with a way to the log that a call of cut breaks for good.
func (s site) cuttable() (_ site, cut func()) {
	var mu sync.Mutex
	var conns []net.Conn
	broken := false
	scheme := s.log.Scheme()
	open := scheme.Open
	scheme.Open = func(ctx context.Context, u *url.URL) (waltz.Transport, error) {
		transport, err := open(ctx, u)
		dial := transport.Dial
		transport.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			mu.Lock()
			defer mu.Unlock()
			if broken {
				return nil, errors.New("the log is down")
			}
			conn, err := dial(ctx, address)
			if err == nil {
				conns = append(conns, conn)
			}
			return conn, err
		}
		return transport, err
	}
	s.Schemes = []waltz.Scheme{scheme}
	return s, func() {
		mu.Lock()
		defer mu.Unlock()
		broken = true
		for _, conn := range conns {
			_ = conn.Close()
		}
	}
}

func TestStaleReadsWhileTheLogIsDown(t *testing.T) {
	t.Parallel()
	type member struct{ Name string }
	members := service.NewTable[int, member]("members")
	byName := service.NewUnique(members, "name", func(_ int, m member) (string, bool) { return m.Name, true })
	joined := service.Apply("joined", func(w *service.Writes, m member) { members.Put(w, 1, m) }, members)
	named := service.NewEntity("named", func(ctx context.Context, v service.View, id int64) (name string, err error) {
		return name, v.QueryRow(ctx, `SELECT name FROM members WHERE id = ?`, id).Scan(&name)
	})
	at := onSQLite(t, 2)
	s, cut := at.cuttable()
	r := s.start(joined, followOrders)
	at.raw(1, "ordered", `{"Plans":["a"]}`)
	r.put(member{"ann"})
	readAll := func(ctx context.Context) {
		t.Helper()
		m, err := members.Get(ctx, r.Service, 1)
		require.NoError(t, err)
		require.Equal(t, "ann", m.Name)
		_, err = byName.Get(ctx, r.Service, "ann")
		require.NoError(t, err)
		_, err = named.Get(ctx, r.Service, 1)
		require.NoError(t, err)
		_, err = planTotals.Get(ctx, r.Service, "a")
		require.NoError(t, err)
		require.NoError(t, r.Read(ctx, func(ctx context.Context, v service.View) error {
			return v.QueryRow(ctx, `SELECT name FROM members`).Scan(new(string))
		}))
	}

	before := time.Now()
	ctx, staleness := service.AllowStale(t.Context(), waitMax)
	readAll(ctx)
	require.Zero(t, staleness())
	marks := map[waltz.Partition]waltz.ID{0: waltz.ID(len(at.log.All(0)) - 1), 1: waltz.ID(len(at.log.All(1)) - 1)}

	cut()
	after := time.Now()
	at.raw(1, "ordered", `{"Plans":["a"]}`)
	// Another instance brings the tables beyond this one's memory.
	at.after([]service.Event{joined, followOrders}, member{"ann"})
	for _, wait := range []time.Duration{0, time.Millisecond} {
		ctx, staleness = service.AllowStale(t.Context(), wait)
		readAll(ctx)
		got := staleness()
		require.True(t, got.Stale)
		require.WithinRange(t, got.AsOf, before, after)
		require.GreaterOrEqual(t, got.Marks[0], marks[0])
		require.GreaterOrEqual(t, got.Marks[1], marks[1])
	}

	ended, cancel := context.WithCancel(ctx)
	cancel()
	_, err := members.Get(ended, r.Service, 1)
	require.ErrorIs(t, err, context.Canceled)
}

func TestStaleReadsOfTablesThatAreBehind(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	r := s.start(bank...)
	r.put(funded{"a", 1})
	s.log.SuspendFeed()
	suspended := time.Now()
	s.raw(0, "funded", `{"Wallet":"a","Amount":1}`, waltz.LockName("wallets").Text("a"))

	ctx, staleness := service.AllowStale(t.Context(), 20*time.Millisecond)
	w, err := wallets.Get(ctx, r.Service, "a")
	require.NoError(t, err)
	require.EqualValues(t, 1, w.Balance)
	require.True(t, staleness().Stale)
	require.True(t, staleness().AsOf.Before(suspended))
	s.log.ResumeFeed()

	// A decision's query relies on seeing all that is committed.
	ctx, staleness = service.AllowStale(t.Context(), 0)
	_, err = r.Decide(ctx, "", func(d *service.Decision) error {
		rowOf(d, wallets, "a")
		var balance int32
		err := r.Read(d.Context(), func(ctx context.Context, v service.View) error {
			return v.QueryRow(ctx, `SELECT balance FROM wallets`).Scan(&balance)
		})
		return errors.Join(err, putIf(d, balance == 2, funded{"b", 1}))
	})
	require.NoError(t, err)
	require.Zero(t, staleness())
}
