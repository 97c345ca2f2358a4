// Command provider plays a payment provider that sometimes fails. It knows nothing of Waltz, and keeps its records in memory.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"log"
	"math/rand/v2"
	"net/http"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

// centsMax is the most that it charges.
const centsMax = 5000

// call is the record of one request.
type call struct {
	Action, Key, Order string
	Cents              int64
	Booked             bool   // this request has moved money
	Trouble            string `json:",omitempty"`
}

type provider struct {
	fail, slow float64
	delay      time.Duration

	mu     sync.Mutex
	calls  []call
	booked map[string]bool // by idempotency key
}

// book records a request. It moves money once for each key.
func (p *provider) book(c call) (_ call, status int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.Booked, c.Trouble, status = !p.booked[c.Key], "", http.StatusOK
	switch luck := rand.Float64(); {
	case c.Cents > centsMax:
		c.Booked, c.Trouble, status = false, "refused", http.StatusPaymentRequired
	case luck < p.fail/2:
		c.Booked, c.Trouble, status = false, "failed before", http.StatusServiceUnavailable
	case luck < p.fail:
		c.Trouble, status = "failed after", http.StatusServiceUnavailable
	case luck < p.fail+p.slow:
		c.Trouble = "slow"
	}
	p.calls, p.booked[c.Key] = append(p.calls, c), p.booked[c.Key] || c.Booked
	return c, status
}

func (p *provider) pay(w http.ResponseWriter, r *http.Request) {
	var c call
	err := json.NewDecoder(r.Body).Decode(&c)
	if c.Action, c.Key = r.URL.Path[1:], r.Header.Get("Idempotency-Key"); err != nil || c.Key == "" {
		http.Error(w, "send Order and Cents as JSON, and an Idempotency-Key", http.StatusBadRequest)
		return
	}
	c, status := p.book(c)
	if c.Trouble == "slow" {
		time.Sleep(p.delay)
	}
	w.WriteHeader(status)
}

// records answers with a line for each request so far.
func (p *provider) records(w http.ResponseWriter, _ *http.Request) {
	p.mu.Lock()
	calls := p.calls
	p.mu.Unlock()
	for _, c := range calls {
		_ = json.NewEncoder(w).Encode(c) // it fails only if the caller is gone
	}
}

func main() {
	p := &provider{booked: map[string]bool{}}
	listen := flag.String("listen", "127.0.0.1:8082", "address for HTTP requests")
	flag.Float64Var(&p.fail, "fail", 0.2, "share of the requests that fail, half of them after the money has moved")
	flag.Float64Var(&p.slow, "slow", 0, "share of the requests that are answered late")
	flag.DurationVar(&p.delay, "delay", 10*time.Second, "how late")
	flag.Parse()
	http.HandleFunc("POST /charge", p.pay)
	http.HandleFunc("POST /refund", p.pay)
	http.HandleFunc("GET /records", p.records)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	go func() { log.Fatal(http.ListenAndServe(*listen, nil)) }()
	<-ctx.Done()
}
