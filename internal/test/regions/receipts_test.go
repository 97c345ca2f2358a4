//go:build regions

package regions

import (
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// receipt is one call of the bank's effect.
type receipt struct {
	transfer, key, holder, site string
	at                          time.Time
}

// receipts is the system that the effect calls. Even a site that is cut off reaches it.
type receipts struct {
	mu    sync.Mutex
	calls []receipt
}

func (r *receipts) ServeHTTP(_ http.ResponseWriter, request *http.Request) {
	if request.ParseForm() != nil {
		return // the caller was killed
	}
	field := request.Form.Get

	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls = append(r.calls, receipt{field("transfer"), field("key"), field("holder"), field("site"), time.Now()})
}

func (r *receipts) all() []receipt {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.calls)
}

// next waits for a new receipt from one of these sites.
func (r *receipts) next(t *testing.T, from ...string) (found receipt) {
	seen := len(r.all())
	await(t, "an effect", func() error {
		for _, found = range r.all()[seen:] {
			if slices.Contains(from, found.site) {
				return nil
			}
		}
		return fmt.Errorf("no call has come from %v", from)
	})
	return found
}

// check demands a receipt for each transfer, and for nothing else. A repeated call must have the same key.
func (r *receipts) check(t *testing.T, transfers []transfer) {
	var calls map[string][]receipt
	await(t, "all effects", func() error {
		calls = map[string][]receipt{}
		for _, c := range r.all() {
			calls[c.transfer] = append(calls[c.transfer], c)
		}
		return unless(len(calls) == len(transfers), "%d transfers have a receipt, want %d", len(calls), len(transfers))
	})

	for _, paid := range transfers {
		require.NotEmpty(t, calls[paid.name], paid.name)
		for _, c := range calls[paid.name] {
			require.Equal(t, calls[paid.name][0].key, c.key, paid.name)
			require.Equal(t, fmt.Sprint("holder ", paid.payer), c.holder, paid.name)
		}
	}
}
