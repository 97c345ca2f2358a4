package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
)

const childVariable = "WALTZ_TEST_CATALOG"

func TestMain(m *testing.M) {
	if os.Getenv(childVariable) != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

// drill has two instances on a PostgreSQL with a synchronous standby, and a broker.
type drill struct {
	t         *testing.T
	dir, url  string
	pair      *dbtest.Pair
	fence     int
	addresses [2]string
	instances [2]*process.Child

	brokerPort int
	broker     *process.Child
	stream     jetstream.Stream

	acknowledged atomic.Uint64
}

func (d *drill) launch(name string, cmd *exec.Cmd) *process.Child {
	child, err := process.Start(cmd, process.Options{Log: filepath.Join(d.dir, name), Orphan: syscall.SIGKILL})
	require.NoError(d.t, err)
	d.t.Cleanup(func() { child.Kill() })
	return child
}

func (d *drill) startBroker() {
	d.broker = d.launch("broker", exec.CommandContext(d.t.Context(), "nats-server", "-js", "-a", "127.0.0.1", "-p", fmt.Sprint(d.brokerPort), "-sd", d.dir))
}

func (d *drill) startInstance(i int) {
	separator := "?"
	if strings.Contains(d.url, "?") {
		separator = "&"
	}
	cmd := exec.CommandContext(d.t.Context(), os.Args[0], "--listen", d.addresses[i], "--nats", process.Address(d.brokerPort), "--fence", fmt.Sprint(d.fence),
		"--log", d.url+separator+"partitions=2", "--db", d.url, "--lease", "1s", "--stop-delay", "0")
	cmd.Env = append(os.Environ(), childVariable+"=1")
	d.instances[i] = d.launch("instances", cmd)
	d.await("the instance is ready", func() bool { return d.call(i, "GET", "/readyz", "", "") != nil })
}

func (d *drill) await(what string, is func() bool) {
	d.t.Helper()
	poll.Eventually(d.t, is, 2*time.Minute, 10*time.Millisecond, what)
}

// call returns the body of a successful answer, or nil.
func (d *drill) call(instance int, method, path, key, body string) []byte {
	request, _ := http.NewRequestWithContext(d.t.Context(), method, "http://"+d.addresses[instance]+path, strings.NewReader(body))
	request.Header.Set("Idempotency-Key", key)
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil
	}
	defer answer.Body.Close()

	data, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != http.StatusOK {
		return nil
	}
	return data
}

// write commits one event after the other, and returns them by their partitions. It repeats a request until it succeeds.
func (d *drill) write(ctx context.Context) map[int][]string {
	events := map[int][]string{}
	for n := 0; ctx.Err() == nil; n++ {
		path, body := "/prices", fmt.Sprintf(`{"SKU":"p%d","Cents":%d}`, n%7, n)
		if n%5 == 0 {
			path, body = "/removals", fmt.Sprintf(`{"SKU":"p%d"}`, n%7)
		}

		var at struct{ Partition, ID int }
		for try := n; json.Unmarshal(d.call(try%2, "POST", path, fmt.Sprint(n), body), &at) != nil; try++ {
			if retry.Sleep(d.t.Context(), 10*time.Millisecond) != nil {
				return nil
			}
		}
		events[at.Partition] = append(events[at.Partition], fmt.Sprint(at.ID, body))
		d.acknowledged.Add(1)
	}
	return events
}

func (d *drill) awaitWrites(count uint64) {
	want := d.acknowledged.Load() + count
	d.await("requests succeed", func() bool { return d.acknowledged.Load() >= want })
}

func (d *drill) stored() uint64 {
	info, err := d.stream.Info(d.t.Context())
	if err != nil {
		return 0
	}
	return info.State.Msgs
}

func (d *drill) awaitDelivery() {
	want := d.acknowledged.Load()
	d.await("the broker has caught up", func() bool { return d.stored() >= want })
}

func (d *drill) kill() {
	d.instances[0].Kill()
	d.instances[1].Kill()
	d.startInstance(0)
	d.startInstance(1)
}

func (d *drill) killOne(i int) {
	d.instances[i].Kill()
	d.startInstance(i)
}

func (d *drill) deploy() {
	d.fence++
	for i, old := range d.instances {
		require.NoError(d.t, old.Stop(d.t.Context(), syscall.SIGTERM))
		d.startInstance(i)
	}
}

func (d *drill) failOver() {
	require.NoError(d.t, d.pair.Primary().Kill())
	d.pair.Promote(d.t)
	d.pair.MoveAddress(d.t)
	d.pair.NewStandby(d.t)
	d.pair.ReplicateSynchronously(d.t)
}

func (d *drill) loseBroker() {
	d.broker.Kill()
	d.awaitWrites(100)
	d.startBroker()
}

// The answers to the requests and the broker's stream are the only evidence.
func TestBrokerHasEveryEventOnceAndInOrder(t *testing.T) {
	d := &drill{t: t, dir: t.TempDir(), pair: dbtest.PostgreSQLPair(t), brokerPort: dbtest.FreePort(t)}
	d.addresses = [2]string{dbtest.FreeAddress(t), dbtest.FreeAddress(t)}
	d.url = d.pair.URL(d.pair.CreateDatabase(t))
	d.pair.ReplicateSynchronously(t)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(process.Tail(filepath.Join(d.dir, "instances"), 60))
		}
	})

	d.startBroker()
	connection, err := nats.Connect(process.Address(d.brokerPort), nats.RetryOnFailedConnect(true), nats.MaxReconnects(-1), nats.ReconnectWait(50*time.Millisecond))
	require.NoError(t, err)
	defer connection.Close()
	broker, err := jetstream.New(connection)
	require.NoError(t, err)
	d.await("the stream exists", func() bool {
		d.stream, err = broker.CreateStream(t.Context(), jetstream.StreamConfig{Name: "catalog", Subjects: []string{"catalog.>"}, Duplicates: time.Hour})
		return err == nil
	})

	// A plain subscriber also sees the repeats that the stream drops.
	var repeats atomic.Int64
	seen := map[string]bool{}
	_, err = connection.Subscribe("catalog.>", func(m *nats.Msg) {
		if seen[string(m.Data)] {
			repeats.Add(1)
		}
		seen[string(m.Data)] = true
	})
	require.NoError(t, err)

	d.startInstance(0)
	d.startInstance(1)
	var want map[int][]string
	stop := parallel.Start(t.Context(), func(ctx context.Context) { want = d.write(ctx) })

	// Each round has five kills, and one of each other fault.
	random := rand.New(rand.NewPCG(1, 2))
	killOne := func() { d.killOne(random.IntN(2)) }
	faults := []func(){d.kill, killOne, killOne, killOne, d.deploy, d.failOver, d.loseBroker}
	for range 10 {
		for _, i := range random.Perm(len(faults)) {
			d.awaitWrites(20)
			d.awaitDelivery()
			faults[i]()
		}
	}
	stop()
	d.awaitDelivery()

	got := map[int][]string{}
	for sequence := range d.stored() {
		stored, err := d.stream.GetMsg(t.Context(), sequence+1)
		require.NoError(t, err)
		var m struct {
			Position struct{ Partition, ID int }
			Event    json.RawMessage
		}
		require.NoError(t, json.Unmarshal(stored.Data, &m))
		got[m.Position.Partition] = append(got[m.Position.Partition], fmt.Sprint(m.Position.ID, string(m.Event)))
	}
	require.Len(t, want, 2)
	require.Equal(t, want, got)
	require.Positive(t, repeats.Load(), "some fault has interrupted a batch")
	t.Logf("%d events, and %d repeats that the broker has dropped", d.stored(), repeats.Load())
}
