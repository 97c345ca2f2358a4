package service_test

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// poured changes two jugs of a cellar. It fails for the second one if that is missing or exists, depending on How.
type poured struct{ Cellar, From, To, How int }

type jug struct{ Chain int64 } // depends on the order of the changes

func (p poured) key(number int) string { return fmt.Sprint(p.Cellar, "-", number) }

func cellarWith(edit func(*poured)) service.Event {
	jugs := service.NewTable[string, jug]("jugs").PartitionBy(func(key string) string { return key[:1] })
	return service.Apply("poured", func(w *service.Writes, p poured) {
		edit(&p)
		mix := func(j *jug) { j.Chain = (j.Chain*31 + int64(p.To)) % 1_000_003 }
		jugs.Upsert(w, p.key(p.From), mix)
		switch p.How {
		case 0:
			jugs.Put(w, p.key(p.To), jug{int64(p.From)})
		case 1:
			jugs.Insert(w, p.key(p.To), jug{})
		case 2:
			jugs.Update(w, p.key(p.To), mix)
		default:
			jugs.Delete(w, p.key(p.To))
		}
	}, jugs)
}

func TestVerdictsDontDependOnTheMemory(t *testing.T) {
	t.Parallel()
	for seed := range testrun.Size[uint64](1, 4, 100) {
		random := rand.New(rand.NewPCG(seed, 1))
		s := onSQLite(t, 3)
		right := cellarWith(func(*poured) {})
		r := s.start(right)
		pour := func() {
			if err := r.tryPut(poured{random.IntN(5), random.IntN(12), random.IntN(12), random.IntN(4)}); err != nil {
				assert.Contains(t, []service.Code{service.CodeDeclined, service.CodeNotFound}, r.CodeOf(err), "%v", err)
			}
		}
		little := s.with(func(o *service.Options) { o.MemoryMax = 600 + random.IntN(3000) })

		for range 200 {
			pour()
		}
		for cellar := range 5 { // these fail for their second jug, so they must not create their first
			p := poured{cellar, 100, 101, 2}
			data := fmt.Sprintf(`{"Cellar":%d,"From":100,"To":101,"How":2}`, cellar)
			jugs := waltz.LockName("jugs")
			s.raw(r.Log().PartitionFor(fmt.Sprint(cellar)), "poured", data, jugs.Text(p.key(p.From)), jugs.Text(p.key(p.To)))
		}
		r.put()
		stop := parallel.Start(t.Context(), func(ctx context.Context) {
			for n := 0; n < 300 && ctx.Err() == nil; n++ {
				pour()
			}
		})
		require.Equal(t, 5, little.requireVerified(right).DeadLetters)
		require.True(t, little.version(2).deployPlan(right).OK())
		stop()
		r.put()
		require.NoError(t, r.stop())

		requireSame := func(equal bool, program service.Event) {
			v := s.inspected(program)
			require.Equal(t, equal, v.OK(), "seed %d: %s", seed, v)
			require.Equal(t, v, little.inspected(program), "seed %d", seed)
			require.Equal(t, s.deployPlan(program), little.deployPlan(program), "seed %d", seed)
			require.Equal(t, s.version(2).deployPlan(program), little.version(2).deployPlan(program), "seed %d", seed)
		}
		requireSame(true, right)
		requireSame(false, cellarWith(func(p *poured) { p.To /= 2 }))
		requireSame(false, cellarWith(func(p *poured) { p.How = max(p.How, 1) }))
		s.changeByHand(`UPDATE jugs SET chain = -1 WHERE id LIKE '1-%'`, `DELETE FROM jugs WHERE id LIKE '2-%'`, `INSERT INTO jugs VALUES ('3-x', 1)`)
		requireSame(false, right)
	}
}

// drawCards appends a transaction for each of n new cards, whose data has some spaces.
func (s site) drawCards(n, spaces int) {
	all := make([]waltz.Transaction, n)
	for i := range all {
		data := fmt.Appendf(nil, `{"Card":"%d",%s"How":"add"}`, i, strings.Repeat(" ", spaces))
		all[i] = waltz.Transaction{Header: waltz.NewKind[any]("drawn").Header, Data: data, Locks: []waltz.Lock{waltz.LockName("cards").Text(fmt.Sprint(i)).Append()}}
	}
	for client := s.log.Client(); len(all) > 0; {
		ids, err := client.AppendBatch(s.t.Context(), 0, all[:min(len(all), 1000)])
		require.NoError(s.t, err)
		all = all[len(ids):]
	}
}

type meteredConn struct {
	net.Conn
	read *atomic.Int64
}

func (c meteredConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.read.Add(int64(n))
	return n, err
}

// bytesFromLog returns how much a command reads.
func (s site) bytesFromLog(command func(site)) int64 {
	var read atomic.Int64
	scheme := s.log.Scheme()
	scheme.Open = func(ctx context.Context, u *url.URL) (waltz.Transport, error) {
		transport, err := s.log.Scheme().Open(ctx, u)
		dial := transport.Dial
		transport.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := dial(ctx, address)
			return meteredConn{conn, &read}, err
		}
		return transport, err
	}
	s.Schemes = []waltz.Scheme{scheme}
	command(s)
	return read.Load()
}

func TestAPlanReadsTheLogOnce(t *testing.T) {
	s := onSQLite(t, 1)
	s.raw(0, "skipped", `{}`)
	s.drawCards(1000, 100)
	s.emptied().named("other").after([]service.Event{onPlainCards}, addA)
	s.after([]service.Event{onPlainCards}, addA)
	verify := func(s site) { s.requireVerified(onPlainCards) }
	once := s.bytesFromLog(verify)
	s.MemoryMax = 20 << 10

	require.Less(t, s.bytesFromLog(verify), once*13/10)
	require.Less(t, s.bytesFromLog(func(s site) {
		plan := s.deployPlan(notingCardX)
		require.True(t, plan.OK(), "%s", plan)
		require.Zero(t, plan.RebuildEvents)
	}), once*13/10, "with a new column")
	require.Less(t, s.version(2).bytesFromLog(func(s site) {
		plan := s.deployPlan(onPlainCards)
		require.True(t, plan.OK(), "%s", plan)
		require.EqualValues(t, 1003, plan.RebuildEvents)
		require.Contains(t, plan.String(), "the new tables apply 1003 events")
	}), once*13/10, "with a new version of a shared table")

	s.changeByHand(`DELETE FROM cards WHERE id LIKE '7%'`)
	want := s.inspected(onPlainCards)
	var said warningLog
	s.Logger = slog.New(slog.NewTextHandler(&said, nil))
	t.Setenv("TMPDIR", t.TempDir()+"/missing")
	require.Greater(t, s.bytesFromLog(func(s site) { require.Equal(t, want, s.inspected(onPlainCards)) }), 3*once)
	require.Equal(t, 1, strings.Count(said.String(), "set TMPDIR"))
	require.True(t, s.version(2).deployPlan(onPlainCards).OK())
}

func TestAPlanChecksEachSampleOnce(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	var calls atomic.Int64
	_, counting := cardsWith(func(_ drawn, c *card) {
		calls.Add(1)
		c.N++
	})
	s.after([]service.Event{counting}, drawn{"a", "put"})
	calls.Store(0)

	require.True(t, s.deployPlan(counting).OK())

	require.EqualValues(t, 2, calls.Load(), "one call is for the sample, and one for the replay")
}

func TestARestartChecksItsColumnsInTheBackground(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	for _, missedBy := range []string{"", "an old instance", "a rollback"} {
		s := newSite(t, "postgresql", 1)
		s.drawCards(10_000, 0)
		old := s.start(onPlainCards)
		old.put(addA)
		var replay sync.Mutex
		pauseReplay := func() context.CancelFunc {
			replay.Lock()
			paused, resume := context.WithTimeout(t.Context(), waitMax/2)
			context.AfterFunc(paused, replay.Unlock)
			return resume
		}
		_, next := cardsWith(func(d drawn, c *notedCard) {
			if d.Card == "7777" {
				replay.Lock()
				defer replay.Unlock()
			}
			if c.N++; d.Card == "x" {
				c.Note = &d.Card
			}
		})
		s.after([]service.Event{next}, addA)
		if missedBy == "an old instance" {
			old.put(drawn{"x", "put"})
		}
		require.NoError(t, old.stop())

		const reason = "transaction 10002 of partition 0 was applied without it"
		if missedBy == "a rollback" { // the metadata shows that, so no decision reads the wrong null
			s.after([]service.Event{onPlainCards}, drawn{"x", "put"})
			s.refuses(reason, next)
			continue
		}

		resume := pauseReplay()
		r := s.start(next)
		r.put(addA)
		firstValue := r.tryPut(drawn{"x", "put"})
		resume()
		require.Equal(t, service.CodeUnavailable, r.CodeOf(firstValue), "it would stop the old release")

		if missedBy != "" {
			require.ErrorContains(t, r.ends(), reason)
			s.refuses(reason, next)
			s.start(onPlainCards).put(addA)
			continue
		}
		soon(t, "the check has passed", func() bool { return r.tryPut(drawn{"x", "put"}) == nil })
		r.put()
		require.NoError(t, r.stop())

		isUnchecked := func() bool {
			return strings.Contains(s.sql(`SELECT record FROM waltz_service_records`)[0], "unchecked")
		}
		resume = pauseReplay()
		s.start(next).put(drawn{"x", "put"})
		assert.True(t, isUnchecked())
		resume()
		soon(t, "the last check is recorded", func() bool { return !isUnchecked() })
	}
}
