package contexts

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/waltz"
)

const (
	customers   = 8
	buyersCount = 6
)

// decision is a request with its answer.
type decision struct {
	order
	step         string
	began, ended int64 // by the buyers' own clock
	committed    bool
	id           waltz.ID
}

// buyers keep the instances of a shop busy, and remember every answer.
type buyers struct {
	t                  *testing.T
	stop               func()
	clock              atomic.Int64
	step               atomic.Pointer[string]
	widePoints, noMemo atomic.Bool

	slots [2]struct {
		sync.RWMutex // requests hold it for reading
		seller
	}

	mu        sync.Mutex
	decisions []decision
}

func (b *buyers) start(seed uint64) {
	var all []func(context.Context)
	for i := range uint64(buyersCount) {
		random := rand.New(rand.NewPCG(seed, i))
		all = append(all, func(ctx context.Context) {
			for ctx.Err() == nil && !b.t.Failed() {
				b.buy(random, i%2)
			}
		})
	}
	b.stop = parallel.Start(b.t.Context(), all...)
}

// buy sends one request. Most are declined, which keeps the log short and the tables busy with readers.
func (b *buyers) buy(random *rand.Rand, slot uint64) {
	d := decision{step: *b.step.Load(), began: b.clock.Add(1)}
	d.Purchase = Purchase{Request: d.began, Customer: random.Int64N(customers), Cents: pick(random, int64(1), -1) * (1 + random.Int64N(2*creditLimit)), Points: d.began}
	d.Channel = 1 + random.Int64N(9)
	if b.widePoints.Load() {
		d.Points += 3e9
	}
	if !b.noMemo.Load() {
		d.Memo = "memo"
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(b.t.Context()), patience)
	defer cancel()
	b.slots[slot].RLock()
	result, err := b.slots[slot].buy(ctx, d.order)
	b.slots[slot].RUnlock()
	d.ended = b.clock.Add(1)

	if declined, is := errors.AsType[refusal](err); is {
		d.Seen = declined.seen
	} else if assert.NoError(b.t, err, "a request has failed in the step %q", d.step) {
		d.committed, d.id = true, result.ID
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.decisions = append(b.decisions, d)
}

// replace gives the requests of a slot to another instance, and stops the earlier one.
func (b *buyers) replace(slot int, next seller) {
	b.slots[slot].Lock()
	old := b.slots[slot].seller
	b.slots[slot].seller = next
	b.slots[slot].Unlock()
	if old.stop != nil {
		old.stop()
	}
}

// traffic returns when some more requests have begun and committed.
func (b *buyers) traffic() {
	since := b.clock.Load()
	poll.Eventually(b.t, func() bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		commits := 0
		for _, d := range slices.Backward(b.decisions) {
			if d.ended <= since {
				break
			}
			if d.committed && d.began > since {
				commits++
			}
		}
		return commits >= 5 || b.t.Failed()
	}, patience, tick)
	require.False(b.t, b.t.Failed(), "a request has gone wrong")
}

// judge checks what each decision has read against the answers that the buyers got. seen has that of the commits, by
// request, from their events. judge returns the commits.
func (b *buyers) judge(seen map[int64]int64) (commits []decision) {
	var history [customers][]decision // commits, whose Seen is the model's
	for _, d := range b.decisions {
		if d.committed {
			commits = append(commits, d)
		}
	}
	slices.SortFunc(commits, func(a, b decision) int { return cmp.Compare(a.id, b.id) })

	var spent [customers]int64
	for _, d := range commits {
		require.Equal(b.t, spent[d.Customer], seen[d.Request], "what request %d has read before its commit, in the step %q", d.Request, d.step)
		d.Seen = spent[d.Customer]
		spent[d.Customer] += d.Cents
		history[d.Customer] = append(history[d.Customer], d)
	}

	for _, d := range b.decisions {
		if !d.committed {
			require.Contains(b.t, statesDuring(history[d.Customer], d), d.Seen, "what request %d has read before its decline, in the step %q", d.Request, d.step)
		}
	}
	return commits
}

// statesDuring returns the sums that a customer can have had while a request ran.
func statesDuring(commits []decision, d decision) []int64 {
	states := []int64{0}
	for _, c := range commits {
		if c.began > d.ended {
			break
		}
		if c.ended < d.began {
			states = states[:0]
		}
		states = append(states, c.Seen+c.Cents)
	}
	return states
}
