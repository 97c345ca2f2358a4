package load

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// gateway sends the requests of a load to "ledger serve".
type gateway struct {
	urls   []string
	client *http.Client
	run    string         // part of all keys, so that each run has other keys
	at     []atomic.Int64 // for each connection, the number of its current URL

	last   []string     // for each connection, the path of its last transfer
	silent atomic.Int64 // requests that got no answer
}

func newGateway(f loadFlags) *gateway {
	t := &http.Transport{MaxIdleConnsPerHost: f.connections, MaxConnsPerHost: f.connections, DisableCompression: true}
	g := &gateway{urls: f.urls, client: &http.Client{Transport: t, Timeout: time.Minute}, run: rand.Text()[:10], at: make([]atomic.Int64, f.connections), last: make([]string, f.connections)}
	for i := range g.at {
		g.at[i].Store(int64(i))
	}
	return g
}

func (g *gateway) openAll(ctx context.Context, f loadFlags) error {
	body := fmt.Appendf(nil, `{"deposit_minor":%d}`, loadDeposit)
	opening, ctx := errgroup.WithContext(ctx)
	opening.SetLimit(f.connections)
	for i := range f.accounts {
		opening.Go(func() error {
			_, _, err := g.call(ctx, i%f.connections, "PUT", fmt.Sprint("/v1/accounts/", f.first+int64(i)), "", body)
			return err
		})
	}
	return opening.Wait()
}

func (g *gateway) transfer(ctx context.Context, d draw) (declined bool, again int64, err error) {
	body := fmt.Appendf(nil, `{"from":%d,"to":%d,"amount_minor":%d}`, d.from, d.to, d.amount)
	return g.call(ctx, d.connection, "POST", "/v1/transfers", fmt.Sprintf("%s-%d-%d", g.run, d.connection, d.number), body)
}

// applied asks for the last transfer of each connection. The path says which transaction the view must
// show at least.
func (g *gateway) applied(ctx context.Context) error {
	for connection, path := range g.last {
		if path == "" {
			continue
		}
		if _, _, err := g.call(ctx, connection, "GET", path, "", nil); err != nil {
			return err
		}
	}
	return nil
}

// againAfter is the pause after an answer with status 503, before the request is sent again. It
// is shorter than Retry-After asks for, so that it changes the measured times only a little.
const againAfter = 50 * time.Millisecond

// call sends a request until it gets a final answer. If an instance does not answer, it sends
// the request to the next one, with the same key. It returns an error if no instance answers.
func (g *gateway) call(ctx context.Context, connection int, method, path, key string, body []byte) (declined bool, again int64, err error) {
	for silent := 0; ; {
		url := g.urls[g.at[connection].Load()%int64(len(g.urls))] + path
		status, text, location, err := g.send(ctx, method, url, key, body)
		if err != nil && ctx.Err() == nil {
			g.silent.Add(1)
			g.at[connection].Add(1)
			if silent++; silent < len(g.urls) {
				continue
			}
		}
		switch silent = 0; {
		case err != nil:
			return false, again, fmt.Errorf("%s %s: %w", method, url, err)
		case status < 300:
			if key != "" {
				g.last[connection] = location
			}
			return false, again, nil
		case status == http.StatusConflict && key != "":
			return true, again, nil
		case status != http.StatusServiceUnavailable:
			return false, again, fmt.Errorf("%s %s: answered %d: %s", method, url, status, text)
		}
		again++
		select {
		case <-time.After(againAfter):
		case <-ctx.Done():
			return false, again, context.Cause(ctx)
		}
	}
}

func (g *gateway) send(ctx context.Context, method, url, key string, body []byte) (status int, text, location string, err error) {
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return 0, "", "", err
	}
	req.Header.Set("Content-Type", "application/json")
	if key != "" {
		req.Header.Set("Idempotency-Key", key)
	}
	res, err := g.client.Do(req)
	if err != nil {
		return 0, "", "", err
	}
	defer res.Body.Close()
	read, err := io.ReadAll(res.Body)
	return res.StatusCode, string(read), res.Header.Get("Location"), err
}
