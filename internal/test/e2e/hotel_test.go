package e2e

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// The hotel is small, so that most requests meet others.
const (
	hotelGuests    = 12
	hotelAddresses = 8
	hotelRooms     = 3
	hotelBookings  = 30
	hotelNights    = 24
)

func drawHotelRequest(random *rand.Rand) hotelRequest {
	guest := 1 + random.IntN(hotelGuests)
	address := fmt.Sprintf("%c%d@example.com", "aA"[random.IntN(2)], random.IntN(hotelAddresses))
	room := 1 + random.IntN(hotelRooms)
	from := random.IntN(hotelNights)
	switch n := random.IntN(20); {
	case n < 5:
		return hotelRequest{Op: opRegister, Guest: guest, Address: address}
	case n < 6:
		return hotelRequest{Op: opSwap, Guest: guest, Other: guest%hotelGuests + 1}
	case n < 9:
		return hotelRequest{Op: opRelease, Address: address}
	case n < 16:
		return hotelRequest{Op: opBook, Booking: 1 + random.IntN(hotelBookings), Room: room, From: from, To: from + 1 + random.IntN(6)}
	case n < 18:
		return hotelRequest{Op: opCancel, Room: room, From: from}
	}
	return hotelRequest{Op: opList, Room: room, Address: address}
}

// hotelCallers send requests to any instance, and tell a judge of the answers.
type hotelCallers struct {
	t         *testing.T
	instances []*instance
	log       *waltz.Client
	judge     *hotelJudge
	numbers   *atomic.Int64

	all     *errgroup.Group
	running context.Context
	stopped atomic.Bool
}

func (c *hotelCallers) start(ctx context.Context, seed uint64) {
	c.all, c.running = errgroup.WithContext(ctx)
	for n := range uint64(12) {
		random := rand.New(rand.NewPCG(seed, n))
		c.all.Go(func() (err error) {
			for err == nil && !c.stopped.Load() {
				err = c.call(c.running, drawHotelRequest(random))
			}
			return err
		})
	}
	c.t.Cleanup(func() { _ = c.stop() })
}

func (c *hotelCallers) call(ctx context.Context, r hotelRequest) (err error) {
	r.Number = int(c.numbers.Add(1))
	call := hotelCall{request: r}
	if call.from, err = c.log.HighWaterMark(ctx, 0); err != nil {
		return err
	}
	body, _ := json.Marshal(r)
	switch got := final(ctx, c.t, c.instances, "POST", "/", fmt.Sprint(r.Number), string(body)); got.status {
	case http.StatusOK:
		call.answer = strings.TrimSpace(got.text)
	case http.StatusConflict:
		call.answer = hotelDeclined
	default:
		return fmt.Errorf("%s: %+v", body, got)
	}
	if call.to, err = c.log.HighWaterMark(ctx, 0); err == nil {
		c.judge.record(call)
	}
	return err
}

// advance waits for n more requests.
func (c *hotelCallers) advance(n int64) {
	want := c.numbers.Load() + n
	eventually(c.t, "more answers", func() bool { return c.numbers.Load() >= want || c.running.Err() != nil })
	require.NoError(c.t, context.Cause(c.running))
}

func (c *hotelCallers) stop() error {
	c.stopped.Store(true)
	return c.all.Wait()
}

// startHotel starts an instance with some memory, where 0 is the default.
func startHotel(t *testing.T, log, db string, memory int) *instance {
	listen := dbtest.FreeAddress(t)
	env, argv := reexec(t, job{Kind: "hotel", Log: log, View: db, Listen: listen, MemoryMax: memory})
	i := &instance{t: t, name: "hotel", url: "http://" + listen, argv: slices.Concat([]string{"env"}, env, argv)}
	i.launch()
	return i
}

// TestHotel runs two instances of a service with indexes on a cluster, while each instance and each
// server of the log is killed. No address may be taken twice, and no room may be double-booked. A serial
// replay must explain each transaction, each decline and each list. The databases take turns on one
// log, so the later ones begin with a rebuild.
func TestHotel(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnMySQL)
	between := testrun.Size[int64](100, 150, 20_000) // requests between two faults
	cluster := startServers(t, 1)
	judge := newHotelJudge()
	log := newTail(t, cluster.url(), judge.enter, "hotel")
	var numbers atomic.Int64
	for seed, system := range dbtest.Systems() {
		passed := t.Run(system, func(t *testing.T) {
			ctx, cancel := context.WithTimeoutCause(t.Context(), 5*patience(), errors.New("the requests take too long"))
			defer cancel()
			judge.t = t
			log.t = t
			cluster.t = t
			db := tpccDatabase(t, system)
			// The second instance has so little memory that it keeps loading rows and entries.
			instances := []*instance{startHotel(t, cluster.url(), db, 0), startHotel(t, cluster.url(), db, 8<<10)}
			callers := &hotelCallers{t: t, instances: instances, log: log.client, judge: judge, numbers: &numbers}
			ready := func() {
				for _, i := range instances {
					eventually(t, "the instance is ready", func() bool { return callHTTP(ctx, "GET", i.url+"/readyz", "", "").status == http.StatusOK })
				}
			}
			ready()

			callers.start(ctx, uint64(seed))
			for _, i := range instances {
				callers.advance(between)
				i.process.kill()
				i.launch()
				ready()
			}
			for _, server := range cluster.Servers { // one of them owns the partition
				callers.advance(between)
				require.NoError(t, server.Signal(syscall.SIGKILL))
				callers.advance(between)
				cluster.restart(server)
			}
			require.NoError(t, callers.stop())
			require.Equal(t, http.StatusOK, final(ctx, t, instances, "GET", "/catch-up", "", "").status)
			for _, i := range instances {
				http.DefaultClient.CloseIdleConnections()
				i.process.finish(t)
				require.NotContains(t, i.process.stderr(), "ERROR")
			}

			clear(judge.ops)
			log.read()
			judge.finish(log.next[0] - 1)
			t.Logf("%d requests so far; committed here: %v", numbers.Load(), judge.ops)
			require.Len(t, judge.ops, 5)
			require.NoError(t, sqldb.With(db, func(db *sql.DB) error {
				judge.compareTables(db)
				return nil
			}))
		})
		if !passed {
			return // the model is no longer that of the log
		}
	}
}
