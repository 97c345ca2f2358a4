package main

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/ops/servicecheck"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/waltz"
)

// booth runs a service with few parts in a theatre, and damages its database.
type booth struct {
	theatre
	client  *waltz.Client
	options service.Options
	events  []service.Event
}

func newBooth(th theatre) *booth {
	schemes := []waltz.Scheme{pglog.Scheme}
	client, err := waltz.Dial(th.Context(), th.log, waltz.Options{Schemes: schemes})
	require.NoError(th, err)
	th.Cleanup(func() { require.NoError(th, client.Close()) })
	at := sqlite.At
	if postgres.IsURL(th.db) {
		at = postgres.At
	} else if mysql.IsURL(th.db) {
		at = mysql.At
	}
	b := &booth{theatre: th, client: client}
	b.options = service.Options{Name: "booth", Log: th.log, Schemes: schemes, Database: at(th.db), Logger: slog.New(slog.DiscardHandler)}
	seats := service.NewTable[string, seatRow]("seats")
	b.events = []service.Event{service.Apply("sold", func(w *service.Writes, s seatSold) { seats.Put(w, s.Seat, seatRow{s.Buyer}) }, seats)}
	return b
}

// during calls do while the service runs.
func (b *booth) during(do func(*service.Service)) {
	s, err := service.Open(b.Context(), b.options, b.events...)
	require.NoError(b, err)
	defer func() { require.NoError(b, s.Close()) }()
	ctx, cancel := context.WithCancel(b.Context())
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(b, s.Run(ctx)) })
	defer running.Wait()
	defer cancel()
	require.NoError(b, s.CatchUp(ctx))
	do(s)
	require.NoError(b, s.CatchUp(ctx))
}

// sell lets the service catch up, and commit a transaction for each key.
func (b *booth) sell(keys ...string) (last waltz.ID) {
	b.during(func(s *service.Service) {
		for _, key := range keys {
			res, err := s.Decide(b.Context(), key, func(d *service.Decision) error { return d.Put(seatSold{Seat: "a"}) })
			require.NoError(b, err)
			last = res.ID
		}
	})
	return last
}

// write appends a transaction as another writer.
func (b *booth) write(kind, key, data string) waltz.ID {
	end, err := b.client.HighWaterMark(b.Context(), 0)
	require.NoError(b, err)
	id, err := b.client.Append(b.Context(), 0, waltz.Transaction{Header: txn.HeaderOf(kind), Key: key, Data: []byte(data), Unseen: end + 1})
	require.NoError(b, err)
	return id
}

// jumpTo moves the mark without applying anything.
func (b *booth) jumpTo(id waltz.ID) {
	require.NoError(b, sqldb.Exec(b.Context(), b.db, fmt.Sprint("UPDATE waltz_high_water_marks SET high_water_mark = ", id)))
}

func (b *booth) verify(code int, args ...string) string {
	b.Helper()
	stdout, stderr, got := runHere(append([]string{"service", "verify", "--log", b.log, "--db", b.db}, args...))
	require.Equal(b, code, got, stdout+stderr)
	return stdout + stderr
}

const (
	seatB = `{"Seat":"b"}`
	noGap = "found no gap"
)

func TestServiceVerifyFindsAGapAndADoubledKey(t *testing.T) {
	t.Parallel()
	onEachTheatre(t, func(th theatre) {
		b := newBooth(th)
		b.sell("first", "")
		lost := b.write("sold", "twice", seatB)
		b.write("sold", "once", seatB)
		last := b.write("sold", "", seatB)
		require.Contains(b, b.verify(0), noGap, "being behind is no gap")
		b.jumpTo(last)
		again := b.sell("twice")

		doubled := fmt.Sprintf(`"twice" committed twice: transactions %d and %d`, lost, again)
		out := b.verify(1)
		require.Contains(b, out, fmt.Sprintf("never applied 2 transactions with an idempotency key: %d, %d\n", lost, lost+1))
		require.Contains(b, out, "never applied at least 1 transaction without a stored key")
		require.Contains(b, out, doubled)
		require.Contains(b, out, "Options.Version 2")

		b.options.Version = 2
		b.sell("repaired")
		out = b.verify(1, "--version=2")
		require.Contains(b, out, doubled)
		require.NotContains(b, out, "never applied")
		require.Contains(b, b.verify(1, "booth", "--version=1", "-o", "json"), `"missing":3`)
		require.Contains(b, b.verify(1, "--version=1"), "A later version may already be the repair")
		require.Contains(b, b.verify(1, "other"), "no such service")
	})
}

func TestServiceVerifyAcceptsOtherWritersAndChangedKinds(t *testing.T) {
	t.Parallel()
	b := newBooth(newTheatre(t, "sqlite"))
	b.write("sold", "imported", seatB)
	b.write("sold", "imported", seatB)
	b.write("noted", "of another service", "{}")
	b.sell("")
	out := b.verify(0)
	require.Contains(t, out, noGap)
	require.Contains(t, out, `such as "imported"`)

	b.events = append(b.events, service.Apply("noted", func(*service.Writes, seatNote) {}).FromNowOn())
	b.write("noted", "", "{}")
	b.sell()
	require.Regexp(t, "UNSURE .* before a deploy added their kind(?s:.*)--skip count", b.verify(1))
	b.verify(0, "--skip=count")

	b.events[1] = service.Ignore("noted")
	b.write("noted", "", "{}")
	b.sell()
	require.Regexp(t, "NOT CHECKED .* may include other kinds", b.verify(1))
}

func TestServiceVerifyAcceptsLettersAndSkippedTransactions(t *testing.T) {
	t.Parallel()
	b := newBooth(newTheatre(t, "sqlite"))
	b.options.Tables = []string{"CREATE TABLE notes (text TEXT PRIMARY KEY)"}
	b.events = []service.Event{service.On("noted", func(ctx context.Context, tx service.Tx, _ seatNote) error {
		return tx.Exec(ctx, "INSERT INTO notes VALUES ('only one fits')")
	}, service.ChangesNothing[seatNote]())}
	var last waltz.ID
	for _, policy := range []applier.Policy{applier.PolicySkip, applier.PolicyDeadLetter} {
		b.options.Policy = policy
		b.options.Tune = func(o *applier.Options) { o.IKnowThisLosesData = policy == applier.PolicySkip }
		b.write("noted", "", "{}")
		last = b.write("noted", fmt.Sprint("key ", policy), "{}")
		b.sell()
	}
	b.waltz(0, "dead", "discard", "--view=booth", "--partition=0", fmt.Sprint("--id=", last), "--reason=test")
	out := b.verify(0)
	require.Contains(t, out, noGap)
	require.Contains(t, out, "1 dead or held, 1 discarded, 1 skipped")

	require.NoError(t, sqldb.Exec(t.Context(), b.db, "DELETE FROM notes"))
	b.during(func(*service.Service) { b.waltz(0, "dead", "retry", "--view=booth", "--wait=1m") })
	require.Regexp(t, "UNSURE .* applied later", b.verify(1))
}

func TestServiceVerifyRunsBesideAServiceWhoseKeysExpire(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	b := newBooth(newTheatre(t, "sqlite"))
	b.options.RequestKeysFor = time.Second
	b.options.Now = time.Now
	b.events = append(b.events, service.Effect("mail", func(context.Context, string, seatSold) (any, error) { return nil, nil }))
	b.during(func(s *service.Service) {
		handler := service.Handle(s, func(d *service.Decision, sold seatSold) error { return d.Put(sold) })
		// A key commits again when it has expired.
		for deadline := time.Now().Add(time.Minute); ; {
			r := httptest.NewRequest(http.MethodPost, "/sell", strings.NewReader(seatB))
			r.Header.Set("Idempotency-Key", "same")
			handler.ServeHTTP(httptest.NewRecorder(), r)
			out := b.verify(0, "--skip=expired-keys")
			require.Contains(t, out, noGap)
			if s.Status()[0].Applied >= 3 && strings.Contains(out, "may have expired") {
				return
			}
			require.True(t, time.Now().Before(deadline), out)
		}
	})
	b.jumpTo(b.write("sold", "booth POST /sell:recent", seatB))
	require.Contains(t, b.verify(1), "with an idempotency key")
}

func TestServiceVerifyGivesNoVerdictIfTheDatabaseGoesBack(t *testing.T) {
	t.Parallel()
	b := newBooth(newTheatre(t, "sqlite"))
	last := b.sell("lost")
	survey, err := servicedb.Find(t.Context(), b.db)
	require.NoError(t, err)
	_, err = servicecheck.Run(t.Context(), b.client, survey, servicecheck.Options{Progress: func(string) {
		b.jumpTo(last - 1)
		require.NoError(t, sqldb.Exec(t.Context(), b.db, "DELETE FROM waltz_keys"))
	}})
	require.ErrorContains(t, err, "went back during the check")
}
