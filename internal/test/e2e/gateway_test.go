package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// repeater appends through several gateways, and remembers the position of each body.
type repeater struct {
	t        *testing.T
	ctx      context.Context
	gateways []string
	turn     atomic.Int64

	mu        sync.Mutex
	positions map[string]waltz.ID
}

// commit sends a body with a mark to one gateway after the other, until its fate is known. Each answer must be the first one.
func (r *repeater) commit(body string, mark waltz.ID) (id waltz.ID, ok bool) {
	marked := fmt.Sprintf(`%s,"high_water_mark":%d,"stamp":"0"}`, strings.TrimSuffix(body, "}"), mark)
	for r.ctx.Err() == nil {
		url := r.gateways[int(r.turn.Add(1))%len(r.gateways)] + "/v1/partitions/0/transactions"
		got := callHTTP(r.ctx, http.MethodPost, url, "", marked)
		if got.status == 0 || got.status == http.StatusGatewayTimeout {
			continue
		}
		var position struct {
			ID waltz.ID `json:"transaction_id"`
		}
		if !assert.Equal(r.t, http.StatusOK, got.status, "%s: %s", body, got.text) || !assert.NoError(r.t, json.Unmarshal([]byte(got.text), &position)) {
			return 0, false
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		if _, repeat := r.positions[body]; !repeat {
			r.positions[body] = position.ID
		}
		return position.ID, assert.Equal(r.t, r.positions[body], position.ID, body)
	}
	return 0, assert.Fail(r.t, "no answer", body)
}

func (r *repeater) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.positions)
}

// follow reads a feed until it has a transaction with the data "end". When a stream breaks, it resumes at another gateway.
func (r *repeater) follow() (data []string) {
	for turn, last := 0, "-1"; r.ctx.Err() == nil; turn++ {
		req, _ := http.NewRequestWithContext(r.ctx, http.MethodGet, r.gateways[turn%len(r.gateways)]+"/v1/partitions/0/feed", nil)
		req.Header.Set("Last-Event-ID", last)
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			continue
		}
		fields := map[string]string{}
		for lines := bufio.NewScanner(res.Body); lines.Scan() && !slices.Contains(data[max(len(data)-1, 0):], "end"); {
			if name, value, _ := strings.Cut(lines.Text(), ": "); name != "" {
				fields[name] = value
				continue
			}
			var tx struct{ Data string }
			if fields["event"] == "" && assert.NoError(r.t, json.Unmarshal([]byte(fields["data"]), &tx)) {
				data = append(data, tx.Data)
			}
			if fields["id"] != "" {
				last = fields["id"]
			}
			clear(fields)
		}
		res.Body.Close()
		if slices.Contains(data, "end") {
			break
		}
	}
	return data
}

// killOwner kills the server that owns partition 0.
func (s *severalServers) killOwner(ctx context.Context) *localcluster.Process {
	var owner atomic.Value
	c, err := waltz.Dial(ctx, s.url(), waltz.Options{Hooks: waltz.Hooks{Connected: func(addr string) { owner.Store(addr) }}})
	require.NoError(s.t, err)
	_, err = c.Append(ctx, 0, waltz.Transaction{Data: []byte(`"who owns it"`)})
	require.NoError(s.t, err)
	require.NoError(s.t, c.Close())
	p := s.Servers[slices.IndexFunc(s.Servers, func(p *localcluster.Process) bool { return p.Address == owner.Load() })]
	require.NoError(s.t, p.Signal(syscall.SIGKILL))
	return p
}

// A repeat commits once: with another mark, through another gateway, while gateways and owners are killed, and when no
// server remembers its locks any more. A follower gets each transaction once all the while.
func TestRepeatsThroughGateways(t *testing.T) {
	testrun.Long(t)
	s := startServers(t, 1)
	ctx, cancel := context.WithTimeout(t.Context(), 4*patience())
	r := &repeater{t: t, ctx: ctx, positions: map[string]waltz.ID{}}
	var callers, follower sync.WaitGroup
	defer func() { cancel(); callers.Wait(); follower.Wait() }()
	var gateways []*instance
	for range 2 {
		addr := dbtest.FreeAddress(t)
		g := &instance{t: t, name: "gateway", url: "http://" + addr, argv: []string{command(t, "./cmd/waltz"), "gateway", "--log", s.url(), "--http-listen", addr, "--http-rate", "0"}}
		g.launch()
		eventually(t, "the gateway serves", func() bool { return callHTTP(ctx, http.MethodGet, g.url+"/v1/log", "", "").status == http.StatusOK })
		gateways, r.gateways = append(gateways, g), append(r.gateways, g.url)
	}
	var followed []string
	follower.Go(func() { followed = r.follow() })

	var stop atomic.Bool
	for caller := range 4 {
		callers.Go(func() {
			for i, mark, ok := 0, waltz.None, true; ok && !stop.Load(); i++ {
				locks := []string{"", fmt.Sprintf(`"write":["caller:%d"],`, caller)}[i%2]
				body := fmt.Sprintf(`{"data":"%d/%d",%s%q:"%[1]d/%[2]d"}`, caller, i, locks, []string{"key", "request_id"}[caller%2])
				if mark, ok = r.commit(body, mark); ok {
					_, ok = r.commit(body, mark)
				}
			}
		})
	}
	goesOn := func() {
		before := r.count()
		eventually(t, "appends go on", func() bool { return r.count() > before+40 || t.Failed() })
	}
	for _, g := range gateways {
		goesOn()
		owner := s.killOwner(ctx)
		g.process.kill()
		goesOn()
		g.launch()
		s.restart(owner)
		eventually(t, "the gateway serves", func() bool { return callHTTP(ctx, http.MethodGet, g.url+"/v1/log", "", "").status == http.StatusOK })
	}
	stop.Store(true)
	callers.Wait()
	end, _ := r.commit(`{"data":"end","request_id":"end"}`, waltz.None)
	follower.Wait()

	client, err := waltz.Dial(ctx, s.url(), waltz.Options{})
	require.NoError(t, err)
	defer func() { require.NoError(t, client.Close()) }()
	for filled := 0; filled < windowMax; {
		ids, _ := client.AppendBatch(ctx, 0, make([]waltz.Transaction, 10_000)) // it is refused while the partition moves back
		require.NoError(t, ctx.Err())
		filled += len(slices.DeleteFunc(ids, func(id waltz.ID) bool { return id == waltz.None }))
	}
	s.killOwner(ctx)
	var bodies []string
	for body := range r.positions {
		bodies = append(bodies, body)
	}
	for _, body := range bodies[:16] {
		callers.Go(func() { r.commit(body, end) })
	}
	callers.Wait()

	var logged []string
	appended := 0
	for tx, err := range client.Read(ctx, 0, 0, 1<<62) {
		require.NoError(t, err)
		data := strings.Trim(string(tx.Data), `"`)
		if tx.ID <= end {
			logged = append(logged, data)
		}
		if data != "" && data != "who owns it" {
			appended++
		}
	}
	require.Equal(t, logged, followed)
	require.Len(t, r.positions, appended)
	for body, id := range r.positions {
		require.Contains(t, body, fmt.Sprintf(`{"data":%q`, logged[id]))
	}
}
