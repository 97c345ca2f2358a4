package service_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/server"
	"github.com/waltz-log/waltz/storage"
	"github.com/waltz-log/waltz/waltz"
)

// A post office whose parcels are placed by their new IDs.
type (
	parcel     struct{ To string }
	parcelSent struct {
		ID uuid.UUID
		To string
	}
	parcelSlip struct{ Parcel, Slip uuid.UUID }
)

var (
	parcels       = service.NewTable[uuid.UUID, parcel]("parcels").PartitionBy(uuid.UUID.String)
	parcelsByName = service.NewGroup(parcels, "to", func(id uuid.UUID, p parcel) (parcelSent, bool) { return parcelSent{id, p.To}, true }).
			PartitionBy(func(p parcelSent) string { return p.ID.String() })
	onParcelSent = service.Apply("parcel sent", func(w *service.Writes, p parcelSent) { parcels.Insert(w, p.ID, parcel{p.To}) }, parcels)
	_            = parcelsByName // its locks make it harder to tell a request from a call of Decide
)

func newParcel(d *service.Decision, p parcel) (parcelSent, error) {
	return parcelSent{d.NewID(), p.To}, nil
}

func parcelWithSlip(d *service.Decision, p parcel) (parcelSlip, error) {
	sent, err := service.PutOnce(d, newParcel, p)
	return parcelSlip{sent.ID, d.NewID()}, err
}

// sendParcel makes a request, and says whether it was a repeat.
func (r *running) sendParcel(caller, key string) (_ parcelSlip, repeat bool) {
	r.t.Helper()
	request := service.Request{Method: "send", Key: key, Body: parcel{"Ann"}}
	slip, res, err := service.Do(service.WithCaller(r.t.Context(), caller), r.Service, request, func(d *service.Decision) (parcelSlip, error) {
		return parcelWithSlip(d, parcel{"Ann"})
	})
	require.NoError(r.t, err)
	return slip, res.AlreadyDone
}

// importParcel calls Decide, and says whether that was a repeat.
func (r *running) importParcel(caller, key string) (repeat bool) {
	r.t.Helper()
	res, err := r.Decide(service.WithCaller(r.t.Context(), caller), key, func(d *service.Decision) error {
		return d.Put(parcelSent{d.NewID(), "Bob"})
	})
	require.NoError(r.t, err)
	return res.AlreadyDone
}

const keptFor = time.Hour

func (s site) expiring() site { return s.with(func(o *service.Options) { o.RequestKeysFor = keptFor }) }

func (s site) withoutMemory() site {
	return s.with(func(o *service.Options) { o.MemoryMax = -1 })
}

// horizonAt waits until all partitions have begun a generation.
func (s site) horizonAt(generation int64) {
	s.t.Helper()
	soon(s.t, fmt.Sprint("generation ", generation), func() bool { return len(s.logged(horizon.Key(s.Name, generation))) == s.partitions })
}

// pass lets half the time for which keys are kept pass, once for each generation from first to last.
func (s site) pass(first, last int64) {
	s.t.Helper()
	for generation := first; generation <= last; generation++ {
		s.log.Advance(keptFor / 2)
		s.horizonAt(generation)
	}
}

// keyRows returns the number of keys in the database that begin with a text.
func (s site) keyRows(prefix string) (n int) {
	for _, key := range s.sql("SELECT business_key FROM waltz_keys") {
		if strings.HasPrefix(key, prefix) {
			n++
		}
	}
	return n
}

func (s site) awaitKeyRows(prefix string, want int) {
	s.t.Helper()
	poll.EventuallyWithT(s.t, func(t *assert.CollectT) {
		assert.Equal(t, want, s.keyRows(prefix), "keys that begin with %q", prefix)
	}, waitMax, 10*time.Millisecond)
}

func TestRequestKeysExpire(t *testing.T) {
	onEachSystem(t, 3, func(t *testing.T, s site) {
		if s.system != "sqlite" {
			testrun.Long(t)
		}
		s = s.clocked()
		type request struct{ caller, key string }
		first := map[request]parcelSlip{}
		ask := func(r *running, requests []request, repeats bool) {
			t.Helper()
			for _, q := range requests {
				slip, repeat := r.sendParcel(q.caller, q.key)
				require.Equal(t, repeats, repeat, "%+v", q)
				if repeats {
					require.Equal(t, first[q], slip)
				} else {
					require.NotEqual(t, first[q].Parcel, slip.Parcel)
					require.NotEqual(t, first[q].Slip, slip.Slip)
				}
				first[q] = slip
			}
		}
		imports := func(r *running, repeats bool) {
			t.Helper()
			for _, q := range []request{{"", "row 1"}, {"ann", "row 2"}, {"", "test import:3"}} {
				require.Equal(t, repeats, r.importParcel(q.caller, q.key), "%+v", q)
			}
		}
		early := []request{{"", "a"}, {"ann", "b"}}
		late := []request{{"", "c"}, {"", "d"}, {"ann", "e"}, {"bob", "e"}, {"", strings.Repeat("k", 245)}}

		before := s.start(onParcelSent)
		ask(before, early, false)
		imports(before, false)
		mux := http.NewServeMux()
		mux.Handle("POST /parcels", service.Respond(before.Service, newParcel))
		require.Contains(t, send(mux, "POST /parcels", `{"To":"Cy"}`, "Idempotency-Key", "h"), "200")

		r := s.expiring().start(onParcelSent)
		s.horizonAt(1)
		before.requireFenced(parcelSent{})
		require.ErrorContains(t, before.readiness(), "it lacks the option RequestKeysFor")
		require.NoError(t, before.stop())
		other := s.emptied().expiring().withoutMemory().start(onParcelSent)
		ask(r, late, false)
		s.pass(2, 2)
		ask(other, early, true)
		ask(other, late, true)

		s.pass(3, 3)
		s.awaitKeyRows("test ", 1)
		s.awaitKeyRows("caller:", 1)
		ask(r, late, true)
		ask(other, early, false)
		ask(r, early, true)

		s.pass(4, 4)
		s.awaitKeyRows(horizon.RequestPrefix, len(early))
		s.awaitKeyRows(horizon.RecordPrefix, 3*s.partitions)
		ask(r, late, false)
		rebuilt := s.emptied()
		for _, r := range []*running{r, other, rebuilt.expiring().start(onParcelSent)} {
			ask(r, early, true)
			ask(r, late, true)
			imports(r, true)
		}
		rebuilt.awaitKeyRows(horizon.RequestPrefix, len(early)+len(late))
		require.Equal(t, []string{fmt.Sprint(2*len(first) + 4)}, r.rows(1, "SELECT count(*) FROM parcels"))
	})
}

// The first sending has read the old generation, and is overtaken by a move and by its own repeat.
func TestRequestCommitsOnceAcrossAMove(t *testing.T) {
	for _, memory := range []int{0, -1} {
		synctest.Test(t, func(t *testing.T) {
			s := onSQLite(t, 1).clocked().expiring().with(func(o *service.Options) { o.MemoryMax = memory })
			slow := s.start(onParcelSent)
			fast := s.emptied().start(onParcelSent)
			s.horizonAt(1)
			slow.put()
			var first parcelSlip
			overtake := sync.OnceFunc(func() {
				s.pass(2, 2)
				first, _ = fast.sendParcel("", "a")
			})
			request := service.Request{Method: "send", Key: "a", Body: parcel{"Ann"}}
			slip, res, err := service.Do(t.Context(), slow.Service, request, func(d *service.Decision) (parcelSlip, error) {
				overtake()
				return parcelWithSlip(d, parcel{"Ann"})
			})
			require.NoError(t, err)
			require.True(t, res.AlreadyDone)
			require.Equal(t, first, slip)
		})
	}
}

func TestExpiredKeyGivesAnotherStableEffectKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1).clocked().expiring()
		keys := make(chan string, 2)
		r := s.start(onParcelSent, service.Effect("ship", func(_ context.Context, key string, _ parcelSent) (any, error) {
			keys <- key
			return nil, nil
		}))
		s.horizonAt(1)
		r.sendParcel("", "a")
		s.pass(2, 4)
		r.sendParcel("", "a")
		require.NotEqual(t, <-keys, <-keys)
	})
}

func TestInstanceWithoutTheOptionObeysTheHorizon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 2).clocked()
		before := s.start(onParcelSent)
		expired, _ := before.sendParcel("", "a")
		require.NoError(t, before.stop())
		r := s.expiring().start(onParcelSent)
		s.horizonAt(1)
		s.pass(2, 3)
		kept, _ := r.sendParcel("", "b")
		r.put()
		require.Contains(t, s.sql("SELECT * FROM waltz_service_records")[0], `"format":2`, "earlier releases must not start")

		s.rollBack(fence.Terms{Features: []string{onParcelsIndex(s)}})
		back := s.start(onParcelSent)
		s.log.Advance(10 * keptFor)
		time.Sleep(time.Second)
		require.Empty(t, s.logged(horizon.Key(s.Name, 4)))
		require.ErrorContains(t, r.readiness(), "the option RequestKeysFor was rolled back")
		slip, repeat := back.sendParcel("", "b")
		require.True(t, repeat)
		require.Equal(t, kept, slip)
		slip, repeat = back.sendParcel("", "a")
		require.False(t, repeat)
		require.NotEqual(t, expired.Parcel, slip.Parcel)
	})
}

// onParcelsIndex returns the feature of the index that the fence has.
func onParcelsIndex(s site) string {
	h := &fence.History{Service: s.Name}
	for _, c := range s.log.All(0) {
		h = h.With(&c)
	}
	features := h.Current().Features
	return features[len(features)-1]
}

func TestOneWrongClockExpiresNoKeyEarly(t *testing.T) {
	const keep = 20 * time.Second
	for _, host := range []string{"log", "instance"} {
		for _, by := range []time.Duration{keep / 3, -keep / 3, 3 * keep, -3 * keep} {
			t.Run(fmt.Sprintf("host=%s,by=%v", host, by), func(t *testing.T) {
				if by != keep/3 || host == "log" {
					testrun.Long(t)
				}
				synctest.Test(t, func(t *testing.T) { checkKeysWithWrongClock(t, keep, host, by) })
			})
		}
	}
}

// checkKeysWithWrongClock lets one clock be wrong for a while. A request comes every other second.
func checkKeysWithWrongClock(t *testing.T, keep time.Duration, host string, by time.Duration) {
	clocks := map[string]*hostClock{"log": {}, "instance": {}}
	node, err := embedded.Open(t.Context(), embedded.Options{
		Dir: "/log", FS: vfs.NewMem(), Server: server.Options{Now: clocks["log"].now}, Storage: storage.Options{JournalFileBytes: 1 << 20},
	})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, node.Close(context.Background())) })
	s := site{t: t, system: "sqlite", partitions: 1}.emptied()
	s.Name = "test"
	s.Log = "node://"
	s.Schemes = []waltz.Scheme{schemeOf("node", node)}
	s.RequestKeysFor = keep
	s.Now = clocks["instance"].now
	r := s.start(onParcelSent)

	const every = 2 * time.Second
	ago := int(keep/every) - 1
	steps := int((2*keep + by.Abs() + 2*keep) / every)
	for step := range steps {
		switch step {
		case ago - 1:
			clocks[host].ahead.Store(int64(by))
		case 2 * ago:
			clocks[host].ahead.Store(0)
		}
		r.sendParcel("", fmt.Sprint(step))
		time.Sleep(every)
		_, repeat := r.sendParcel("", fmt.Sprint(max(0, step+1-ago)))
		require.True(t, repeat, "step %d", step)
	}
	_, repeat := r.sendParcel("", fmt.Sprint(ago))
	require.False(t, repeat, "keys expire again when the clock is right")
}

func TestKeysThatAreReservedForExpiry(t *testing.T) {
	s := onSQLite(t, 1)
	_, err := s.start(onParcelSent).Decide(t.Context(), horizon.RequestKey("test", 1, "a"), func(*service.Decision) error { return nil })
	require.ErrorContains(t, err, "choose another")
	s.with(func(o *service.Options) { o.RequestKeysFor = time.Millisecond }).refuses("RequestKeysFor is 1ms", onParcelSent)
	require.Equal(t, horizon.Header, waltz.NewKind[any](horizon.Kind).Header)
}

// The application's function may be slow, such as one that hashes a password.
func TestPlacingARequestByItsNewIDCostsOneExecution(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 8).clocked().expiring()
		r := s.start(onParcelSent)
		s.horizonAt(1)
		r.put()
		var executions atomic.Int64
		for n := range 10 {
			_, _, err := service.Do(t.Context(), r.Service, service.Request{Key: fmt.Sprint(n)}, func(d *service.Decision) (parcelSent, error) {
				executions.Add(1)
				return newParcel(d, parcel{})
			})
			require.NoError(t, err)
		}
		require.EqualValues(t, 3*10, executions.Load())
	})
}

func TestKeysOfOtherServicesLeaveTheView(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1).clocked().expiring()
		task := func(service string) string { return "waltz.done:" + service + ":mail:0:0000000000000001:1" }
		for _, key := range []string{task("tes"), task("test"), task("test2"), horizon.RequestKey("zoo", 1, "a"), "zoo import:1"} {
			s.log.Append(0, waltz.Transaction{Header: 1, Key: key})
		}
		s.start(onParcelSent)
		s.horizonAt(1)
		s.pass(2, 3)
		s.awaitKeyRows(horizon.Key(s.Name, 0), 0)
		s.awaitKeyRows(horizon.RecordPrefix, 3)
		stay := s.sql("SELECT business_key FROM waltz_keys WHERE transaction_id < 5 ORDER BY 1")
		require.Equal(t, []string{task("test"), "zoo import:1"}, stay)
	})
}
