package e2e

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/examples/tpcc/spec"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// tpccClient is a spec.System that sends requests to any of some instances, and tells a judge of
// the answers.
type tpccClient struct {
	spec.System // Load and CatchUp are not called
	instances   []*instance
	log         *waltz.Client
	judge       *tpccJudge

	numbers *atomic.Int64 // for idempotency keys and amounts
	repeats atomic.Int64
}

func (c *tpccClient) NewOrder(ctx context.Context, in spec.NewOrderInput) (spec.NewOrderOutput, error) {
	return submit[spec.NewOrderOutput](ctx, c, "/new-order", in, true)
}

func (c *tpccClient) Payment(ctx context.Context, in spec.PaymentInput) (spec.PaymentOutput, error) {
	in.Amount = 100 + c.numbers.Add(1)
	return submit[spec.PaymentOutput](ctx, c, "/payment", in, true)
}

func (c *tpccClient) OrderStatus(ctx context.Context, in spec.OrderStatusInput) (spec.OrderStatusOutput, error) {
	return submit[spec.OrderStatusOutput](ctx, c, "/order-status", in, false)
}

// Delivery visits only one district in a third of the cases.
func (c *tpccClient) Delivery(ctx context.Context, in spec.DeliveryInput) (spec.DeliveryOutput, error) {
	tour := tpccTour{DeliveryInput: in}
	if n := c.numbers.Add(1); n%3 == 0 {
		tour.DistrictID = int32(n%spec.Districts + 1)
	}
	return submit[spec.DeliveryOutput](ctx, c, "/delivery", tour, false)
}

func (c *tpccClient) StockLevel(ctx context.Context, in spec.StockLevelInput) (spec.StockLevelOutput, error) {
	return submit[spec.StockLevelOutput](ctx, c, "/stock-level", in, false)
}

// submit sends a request until it has a final answer. commits says that a request always does if it
// succeeds. Its transaction then tells at which point of the log the answer must be right.
func submit[Out any](ctx context.Context, c *tpccClient, path string, in any, commits bool) (out Out, err error) {
	call := &tpccCall{in: in}
	if !commits {
		if call.from, err = c.log.HighWaterMark(ctx, 0); err != nil {
			return out, err
		}
	}
	body, err := json.Marshal(in)
	if err != nil {
		return out, err
	}
	got, repeated := c.send(ctx, path, string(body))
	if got.status == http.StatusConflict && path == "/new-order" {
		return out, fmt.Errorf("%w: %s", spec.ErrUnusedItem, got.text)
	}
	if got.status != http.StatusOK {
		return out, fmt.Errorf("%s %s: %+v", path, body, got)
	}
	if !commits || repeated {
		if call.to, err = c.log.HighWaterMark(ctx, 0); err != nil {
			return out, err
		}
	}
	if err := json.Unmarshal([]byte(got.text), &out); err != nil {
		return out, err
	}
	call.out = out
	c.judge.record(call)
	return out, nil
}

// send asks one instance after the other, with the same idempotency key.
func (c *tpccClient) send(ctx context.Context, path, body string) (got httpAnswer, repeated bool) {
	key := fmt.Sprint(c.numbers.Add(1))
	pause := time.NewTicker(20 * time.Millisecond)
	defer pause.Stop()
	for i := rand.IntN(len(c.instances)); ctx.Err() == nil; i++ {
		got = callHTTP(ctx, "POST", c.instances[i%len(c.instances)].url+path, key, body)
		if got.status != 0 && got.status != http.StatusServiceUnavailable {
			break
		}
		repeated = true
		c.repeats.Add(1)
		<-pause.C
	}
	return got, repeated
}

// tpccLoad is a number of terminals.
type tpccLoad struct {
	t         *testing.T
	terminals *errgroup.Group
	running   context.Context
	done      atomic.Int64
	stopped   atomic.Bool
}

// startTerminals adds deliveries to the mix. Then districts run out of open orders, and only the
// lock of the empty list orders a delivery and a new order.
func startTerminals(ctx context.Context, t *testing.T, system spec.System, scale spec.Scale, seed uint64) *tpccLoad {
	l := &tpccLoad{t: t}
	l.terminals, l.running = errgroup.WithContext(ctx)
	for n := range int32(12) {
		terminal := spec.NewTerminal(scale, seed, n)
		l.terminals.Go(func() error {
			for !l.stopped.Load() {
				tx := terminal.Next()
				if l.done.Add(1)%16 == 0 {
					tx = spec.TxDelivery
				}
				if err := terminal.Submit(l.running, system, tx); err != nil {
					return err
				}
			}
			return nil
		})
	}
	t.Cleanup(func() { _ = l.stop() })
	return l
}

// advance waits for n more requests.
func (l *tpccLoad) advance(n int) {
	want := l.done.Load() + int64(n)
	eventually(l.t, "more answers", func() bool { return l.done.Load() >= want || l.running.Err() != nil })
	require.NoError(l.t, context.Cause(l.running))
}

func (l *tpccLoad) stop() error {
	l.stopped.Store(true)
	return l.terminals.Wait()
}

func tpccDatabase(t *testing.T, system string) string {
	switch system {
	case "postgresql":
		return servers.PostgreSQL(t).NewDatabase(t)
	case "mariadb":
		return servers.MariaDB(t).NewDatabase(t)
	}
	return "sqlite://" + filepath.Join(t.TempDir(), "tpcc.db")
}

// TestTPCC runs two instances of examples/tpcc on a cluster, while each instance and each server of
// the log is killed. A serial replay must explain the log and all answers, and the tables must meet
// the consistency conditions. The databases take turns on one log, so the later ones begin with a
// rebuild.
func TestTPCC(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnMySQL)
	between := testrun.Size(50, 80, 3000) // requests between two faults
	scale := spec.Scale{Warehouses: 2, Items: 200, Customers: 6}
	size := []string{"-warehouses", "2", "-shrink", "500"}
	program := command(t, "./examples/tpcc")
	cluster := startServers(t, 1)
	_, stderr, code := output(t, program, append([]string{"load", "-log", cluster.url(), "-db", tpccDatabase(t, "sqlite")}, size...)...)
	require.Zero(t, code, stderr)

	judge := &tpccJudge{writers: map[any]*tpccCall{}}
	log := newTail(t, cluster.url(), judge.enter, "loaded", "ordered", "paid", "delivered")
	var numbers atomic.Int64
	for seed, system := range dbtest.Systems() {
		passed := t.Run(system, func(t *testing.T) {
			ctx, cancel := context.WithTimeoutCause(t.Context(), 5*patience(), errors.New("the requests take too long"))
			defer cancel()
			judge.t = t
			log.t = t
			cluster.t = t
			db := tpccDatabase(t, system)
			client := &tpccClient{log: log.client, judge: judge, numbers: &numbers}
			for range 2 {
				addr := dbtest.FreeAddress(t)
				i := &instance{t: t, name: "tpcc", url: "http://" + addr}
				i.argv = []string{program, "serve", "-listen", addr, "-log", cluster.url(), "-db", db}
				i.launch()
				client.instances = append(client.instances, i)
			}
			ready := func() {
				for _, i := range client.instances {
					eventually(t, "the instance is ready", func() bool { return callHTTP(ctx, "GET", i.url+"/readyz", "", "").status == http.StatusOK })
				}
			}
			ready()

			load := startTerminals(ctx, t, client, scale, uint64(seed))
			for _, i := range client.instances {
				load.advance(between)
				i.process.kill()
				i.launch()
				ready()
			}
			for _, server := range cluster.Servers { // one of them owns the partition
				load.advance(between)
				require.NoError(t, server.Signal(syscall.SIGKILL))
				load.advance(between)
				cluster.restart(server)
			}
			require.NoError(t, load.stop())
			_, err := client.StockLevel(ctx, spec.NewTerminal(scale, 0, 0).StockLevel()) // waits for the tables
			require.NoError(t, err)
			terminate(t, client.instances...)

			judge.skipped = 0
			log.read()
			judge.finish(log.next[0] - 1)
			t.Logf("%d requests, %d repeats, %d districts without an open order", load.done.Load(), client.repeats.Load(), judge.skipped)
			require.NotZero(t, judge.skipped)
			require.NoError(t, sqldb.With(db, func(db *sql.DB) error {
				judge.compareTables(db)
				return spec.Check(ctx, db, scale)
			}))
		})
		if !passed {
			return // the model is no longer that of the log
		}
	}
}
