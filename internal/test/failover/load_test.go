package failover

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	accountCount = 6
	callerCount  = 4
	callerPause  = 200 * time.Millisecond
)

// request is a request to the bank.
type request struct {
	path, key string
	body      any
}

// load sends requests, and remembers which of them were acknowledged.
type load struct {
	fleet *fleet

	mu           sync.Mutex
	requests     []request
	acknowledged map[string]bool // by key
}

// newRequest returns a request with a new key. n is its serial number.
func (l *load) newRequest(path string, body func(key string, n int64) any) request {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := int64(len(l.requests))
	key := fmt.Sprint("r", n)
	r := request{path, key, body(key, n)}
	l.requests = append(l.requests, r)
	return r
}

func (l *load) booking(account, amount int64) request {
	return l.newRequest("/bookings", func(key string, _ int64) any { return booked{key, account, amount} })
}

// contestedCard asks for a number that recent requests may have taken.
func (l *load) contestedCard() request {
	return l.newRequest("/cards", func(key string, n int64) any { return cardIssued{ID: key, Number: n/10 + rand.Int64N(20)} })
}

// freeCard asks for a number that no other request asks for.
func (l *load) freeCard() request {
	return l.newRequest("/cards", func(key string, n int64) any { return cardIssued{ID: key, Number: -1 - n} })
}

func (l *load) note() request {
	return l.newRequest("/notes", func(key string, _ int64) any { return noted{key} })
}

// repeat returns one of the last requests, which a failover may have taken from the database.
func (l *load) repeat() request {
	l.mu.Lock()
	defer l.mu.Unlock()
	recent := l.requests[max(0, len(l.requests)-200):]
	return recent[rand.N(len(recent))]
}

func (l *load) send(ctx context.Context, bank *program, r request) error {
	body, err := json.Marshal(r.body)
	if err != nil {
		return err
	}
	if _, err := call(ctx, http.MethodPost, bank.url+r.path, r.key, body); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.acknowledged[r.key] = true
	return nil
}

func (l *load) acknowledgedKeys() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.acknowledged))
}

// start sends random requests until stop is called. There must have been a request before.
func (l *load) start(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var callers sync.WaitGroup
	repeatedly := func(pause time.Duration, do func()) {
		callers.Go(func() {
			for wait(ctx, rand.N(2*pause)) {
				do()
			}
		})
	}
	// Errors are expected: the bank declines, and the database is down.
	for i := range callerCount {
		bank := l.fleet.banks[i%len(l.fleet.banks)]
		repeatedly(callerPause, func() { l.send(ctx, bank, l.random()) })
	}
	// Readers keep their connections to the database in use.
	for _, url := range l.fleet.reports() {
		repeatedly(5*callerPause, func() { get(ctx, url) })
	}
	return func() {
		cancel()
		callers.Wait()
	}
}

// random withdraws more than it deposits. So balances stay low, and a wrong one soon gives an overdraft.
func (l *load) random() request {
	switch n := rand.N(10); {
	case n < 3:
		return l.booking(rand.Int64N(accountCount), 1+rand.Int64N(50))
	case n < 6:
		return l.booking(rand.Int64N(accountCount), -1-rand.Int64N(100))
	case n < 7:
		return l.contestedCard()
	default:
		return l.repeat()
	}
}
