package contexts

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/test/poll"
)

const (
	wallets     = 4
	inFlightMax = 3               // for each instance
	roundEvery  = time.Second / 2 // beside the rounds that the steps ask for; each rebuild applies them all again
)

// entry is a request, and the row that it becomes.
type entry struct {
	Kind    string `json:"-"`
	Request int64  `json:"request"`
	Wallet  int64  `json:"wallet"`
	Amount  int64  `json:"amount"`
	Memo    string `json:"memo"`
	Fee     int64  `json:"fee,omitempty"`
}

type position struct{ Partition, ID int64 }

// event is a request that is known to have committed.
type event struct {
	entry
	at position
}

// callers send requests, and remember the answers.
type callers struct {
	t       *testing.T
	stop    func() // nil while they rest
	sent    sync.WaitGroup
	history []event
	voiding atomic.Bool // a site may have applied a void event, and then decides nothing in its partition

	mu       sync.Mutex
	random   *rand.Rand
	serving  []*instance
	used     release // what they ask of the instances that know it
	newest   string  // the kind that they prefer
	requests int64
	fresh    []event // not yet in the history
	doubts   []entry // without an answer that tells the outcome
}

func newCallers(t *testing.T, seed uint64) *callers {
	return &callers{t: t, random: rand.New(rand.NewPCG(seed, 1)), used: release{"credit": plain, "debit": plain}, newest: "debit"}
}

func (c *callers) locked(do func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	do()
}

func (c *callers) add(in *instance) { c.locked(func() { c.serving = append(c.serving, in) }) }

func (c *callers) remove(in *instance) {
	c.locked(func() { c.serving = slices.DeleteFunc(c.serving, func(o *instance) bool { return o == in }) })
}

// use makes the callers ask for a kind, for its fee, too, or for neither.
func (c *callers) use(kind string, l level) {
	c.locked(func() { c.used, c.newest = c.used.with(kind, l), kind })
}

// start sends rounds of requests until rest is called.
func (c *callers) start() {
	if c.stop != nil {
		return
	}
	c.stop = parallel.Start(c.t.Context(), func(ctx context.Context) {
		for rounds := time.Tick(roundEvery); ; {
			select {
			case <-ctx.Done():
				return
			case <-rounds:
				c.round()
			}
		}
	})
	c.t.Cleanup(c.rest)
}

func (c *callers) rest() {
	if c.stop != nil {
		c.stop()
		c.stop = nil
	}
	c.sent.Wait()
}

// round sends each instance a request for the same wallet. Debits are larger than credits, so they compete for
// little money.
func (c *callers) round() {
	c.mu.Lock()
	defer c.mu.Unlock()
	wallet := c.random.Int64N(wallets)
	for _, in := range c.serving {
		kind := pick(c.random, "credit", "debit", c.newest, pick(c.random, slices.Sorted(maps.Keys(c.used))...))
		l := min(c.used[kind], in.release[kind])
		if l < plain || len(in.requests) == inFlightMax {
			continue
		}
		e := c.newEntry(kind, l, wallet)
		in.requests <- struct{}{}
		c.sent.Go(func() {
			c.send(in, e)
			<-in.requests
		})
	}
}

func (c *callers) newEntry(kind string, l level, wallet int64) entry {
	c.requests++
	e := entry{Kind: kind, Request: c.requests, Wallet: wallet, Amount: 10 + c.random.Int64N(40)}
	if sign(kind) < 0 {
		e.Amount *= 2
	}
	if l == withFee {
		e.Fee = 1 + c.random.Int64N(9)
	}
	return e
}

// force sends a request until it is not declined, and returns the last one. edit may change it.
func (c *callers) force(in *instance, kind string, l level, edit ...func(*entry)) (e entry) {
	c.start()
	poll.Eventually(c.t, func() bool {
		c.locked(func() { e = c.newEntry(kind, l, c.random.Int64N(wallets)) })
		e.Amount = 10
		for _, change := range edit {
			change(&e)
		}
		return c.send(in, e) != http.StatusConflict
	}, patience, tick)
	return e
}

// interrupt sends an instance several credits at once, and calls end as soon as the first one is answered.
func (c *callers) interrupt(in *instance, end func()) {
	const burst = 12
	answered := make(chan int, burst)
	for i := range int64(burst) {
		c.locked(func() {
			e := c.newEntry("credit", plain, i%wallets)
			c.sent.Go(func() { answered <- c.send(in, e) })
		})
	}
	<-answered
	end()
}

// traffic returns when some more requests have committed.
func (c *callers) traffic() {
	c.start()
	count := func() (n int) {
		c.locked(func() { n = len(c.fresh) })
		return n
	}
	enough := count() + 4
	poll.Eventually(c.t, func() bool {
		c.round()
		return count() >= enough
	}, patience, 3*tick)
}

// send notes the outcome of a request. Only an instance that is doomed may fail to commit or decline it.
func (c *callers) send(in *instance, e entry) int {
	voiding := c.voiding.Load()
	status, body := call(c.t.Context(), http.MethodPost, in.url+"/"+e.Kind, e)
	if (voiding || c.voiding.Load()) && bytes.Contains(body, []byte("this attempt did nothing: some transactions could not be applied")) {
		return status
	}
	if !c.note(e, status, body) && c.t.Context().Err() == nil {
		assert.True(c.t, in.doomed.Load(), "request %+v has failed: %d %s\n%s", e, status, body, process.Tail(in.output, 10))
		c.locked(func() { c.doubts = append(c.doubts, e) })
	}
	return status
}

// note reports whether an answer tells the outcome of a request.
func (c *callers) note(e entry, status int, body []byte) bool {
	if status == http.StatusOK {
		done := event{entry: e}
		assert.NoError(c.t, json.Unmarshal(body, &done.at))
		c.locked(func() { c.fresh = append(c.fresh, done) })
	}
	return status == http.StatusOK || status == http.StatusConflict
}

// settle ends the load, asks for the unknown outcomes by their idempotency keys, and completes the history.
func (c *callers) settle() {
	c.rest()
	for _, e := range c.doubts {
		status, body := call(c.t.Context(), http.MethodPost, pick(c.random, c.serving...).url+"/inquiry", e)
		assert.True(c.t, c.note(e, status, body), "the outcome of %+v stays unknown: %d %s", e, status, body)
	}
	slices.SortFunc(c.fresh, func(a, b event) int { return int(a.at.ID - b.at.ID) })
	c.history = append(c.history, c.fresh...)
	c.fresh, c.doubts = nil, nil
}

// call returns the status and the body of an answer, or 0 and why there is none.
func call(ctx context.Context, method, url string, value any) (status int, body []byte) {
	body, _ = json.Marshal(value)
	request, _ := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	answer, err := (&http.Client{Timeout: patience}).Do(request)
	if err == nil {
		defer answer.Body.Close()
		body, err = io.ReadAll(answer.Body)
	}
	if err != nil {
		return 0, []byte(err.Error())
	}
	return answer.StatusCode, body
}
