package failover

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	callersPerInstance = 4
	callerPauseMax     = 20 * time.Millisecond
	busyAccounts       = 3
	attemptsMax        = 4
)

// outcome is what a caller has heard.
type outcome string

const (
	succeeded  outcome = "succeeded"
	declined   outcome = "declined"
	missing    outcome = "not found"
	notDone    outcome = "not done"
	unknown    outcome = "unknown"
	unanswered outcome = "unanswered"
	unexpected outcome = "unexpected"
)

// attempt is one HTTP request.
type attempt struct {
	Instance     string
	Began, Ended time.Duration // since the start of its history
	Outcome      outcome
	Answer       string
}

// tellerRequest is a transfer with all its attempts. Without a route, it is a read of From.
type tellerRequest struct {
	transfer
	Route, Key string
	Attempts   []attempt
}

// history has the requests during one fault. They have accounts of their own, so that each history can be checked alone.
type history struct {
	number int
	fault  string
	began  time.Time

	mu       sync.Mutex
	requests []tellerRequest
}

// record runs callers until stop is called. stop waits for their answers.
func (h *history) record(ctx context.Context, seed uint64, instances []*program) (stop func()) {
	working, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for i, home := range slices.Repeat(instances, callersPerInstance) {
		rng := rand.New(rand.NewPCG(seed, uint64(i)))
		running.Go(func() {
			for wait(working, time.Duration(rng.Int64N(int64(callerPauseMax)))) {
				r := h.randomTransfer(rng, fmt.Sprint("user", i))
				h.send(ctx, home, &r)
				for r.repeats(rng) {
					h.send(ctx, instances[rng.IntN(len(instances))], &r)
				}
				h.add(r)

				if rng.IntN(3) == 0 {
					read := tellerRequest{transfer: transfer{From: r.From}}
					h.send(ctx, home, &read)
					h.add(read)
				}
			}
		})
	}
	return func() {
		cancel()
		running.Wait()
	}
}

func (h *history) randomTransfer(rng *rand.Rand, caller string) (r tellerRequest) {
	accounts := rng.Perm(busyAccounts)
	r.ID = fmt.Sprintf("%d-%x", h.number, rng.Uint64())
	r.From = fmt.Sprintf("%d-%d", h.number, accounts[0])
	r.To = fmt.Sprintf("%d-%d", h.number, accounts[1])
	r.Amount = 1 + rng.Int64N(overdraftMax)
	r.Caller = caller
	r.Route = []string{"handle", "respond"}[rng.IntN(2)]
	r.Key = []string{"", r.ID}[rng.IntN(2)]
	return r
}

// repeats decides whether the caller sends a request again. It sometimes does so although it knows of the commit.
func (r *tellerRequest) repeats(rng *rand.Rand) bool {
	if r.Key == "" || len(r.Attempts) == attemptsMax {
		return false
	}
	last := r.Attempts[len(r.Attempts)-1].Outcome
	return last == unknown || last == unanswered || last == succeeded && rng.IntN(10) == 0
}

func (h *history) send(ctx context.Context, to *program, r *tellerRequest) {
	a := attempt{Instance: to.name, Began: time.Since(h.began)}
	var text []byte
	var err error
	if r.Route == "" {
		text, err = get(ctx, to.url+"/accounts/"+r.From)
	} else {
		loggedIn := strings.Replace(to.url, "//", "//"+r.Caller+"@", 1)
		body := fmt.Appendf(nil, `{"ID":%q,"To":%q,"Amount":%d}`, r.ID, r.To, r.Amount)
		text, err = call(ctx, http.MethodPost, loggedIn+"/"+r.Route+"/"+r.From, r.Key, body)
	}

	a.Ended = time.Since(h.began)
	a.Answer = string(text)
	a.Outcome = outcomeOf(a.Answer, err)
	r.Attempts = append(r.Attempts, a)
}

func outcomeOf(answer string, err error) outcome {
	status, answered := errors.AsType[*statusError](err)
	switch {
	case err == nil:
		return succeeded
	case !answered:
		return unanswered
	case status.code == http.StatusConflict:
		return declined
	case status.code == http.StatusNotFound:
		return missing
	case !status.unsettled():
		return unexpected
	case strings.Contains(answer, "nothing was done"):
		return notDone
	}
	return unknown
}

func (h *history) add(r tellerRequest) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.requests = append(h.requests, r)
}

// commits counts the transfers that were first sent to an instance after some time, and that it has acknowledged.
func (h *history) commits(p *program, since time.Duration) (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, r := range h.requests {
		if a := r.Attempts[0]; r.Route != "" && a.Instance == p.name && a.Began > since && a.Outcome == succeeded {
			n++
		}
	}
	return n
}

// summary counts the outcomes of the attempts to transfer.
func (h *history) summary() string {
	counts := map[outcome]int{}
	var slowest time.Duration
	for _, r := range h.requests {
		for _, a := range r.Attempts {
			slowest = max(slowest, a.Ended-a.Began)
			if r.Route != "" {
				counts[a.Outcome]++
			}
		}
	}
	return fmt.Sprintf("%d requests, the slowest %.1f s; transfers: %v", len(h.requests), slowest.Seconds(), counts)
}
