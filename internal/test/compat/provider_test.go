package compat

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"sync"
	"testing"
)

// provider is the system that effects and subscriptions call. The path of a call names an order.
type provider struct {
	variable string // tells a deployment the provider's address

	mu     sync.Mutex
	orders []string            // in the order of their first calls
	keys   map[string][]string // the distinct idempotency keys of each order
}

// newProvider returns a provider that answers the calls for some orders with a status, and accepts all others.
func newProvider(t *testing.T, failures map[string]int) *provider {
	p := &provider{keys: map[string][]string{}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		order := path.Base(r.URL.Path)
		p.record(order, r.Header.Get("Idempotency-Key"))
		if status, fails := failures[order]; fails {
			w.WriteHeader(status)
		}
	}))
	t.Cleanup(server.Close)

	p.variable = "PROVIDER=" + server.URL
	return p
}

func (p *provider) record(order, key string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Contains(p.orders, order) {
		p.orders = append(p.orders, order)
	}
	if !slices.Contains(p.keys[order], key) {
		p.keys[order] = append(p.keys[order], key)
	}
}

// called returns the orders for which the provider has had calls.
func (p *provider) called() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.orders)
}

// keyOf waits until the provider has had a call for an order, and returns the key. All its calls must have the same.
func (p *provider) keyOf(i *instance, order string) (key string) {
	i.t.Helper()
	var keys []string
	i.until(i.t, func(context.Context) error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if keys = slices.Clone(p.keys[order]); keys == nil {
			return errors.New("the provider has had no call for " + order)
		}
		return nil
	})

	if len(keys) != 1 || keys[0] == "" {
		i.t.Fatalf("the calls for %s have the keys %q: want one", order, keys)
	}
	return keys[0]
}
