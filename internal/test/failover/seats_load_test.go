package failover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/test/failover/seatcheck"
)

const (
	buyersPerInstance = 3
	buyerPause        = 40 * time.Millisecond // on average
	recentMax         = 20                    // buyers return to so many seats and bookings, which a promotion may have lost
)

// buyers book seats, and record every call.
type buyers struct {
	mu        sync.Mutex
	customers int64
	next      int // the first seat of the contested ones that nobody has got an answer for
	calls     []seatcheck.Call
}

// newBooking returns a booking of a new customer. With "", it is for a seat that nobody has asked for.
func (b *buyers) newBooking(seat string) seatcheck.Booking {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.customers++
	if seat == "" {
		seat = fmt.Sprint("box-", b.customers)
	}
	return seatcheck.Booking{Seat: seat, Customer: b.customers}
}

func contestedSeat(n int) string { return fmt.Sprint("stall-", n) }

// keyOf returns a booking's idempotency key. Every third customer sends none.
func keyOf(booking seatcheck.Booking) string {
	if booking.Customer%3 == 0 {
		return ""
	}
	return fmt.Sprint("k", booking.Customer)
}

// random mostly asks for the seat that all buyers want now. Otherwise it asks for a recent seat, or repeats a request.
func (b *buyers) random(rng *rand.Rand) seatcheck.Booking {
	b.mu.Lock()
	next := b.next
	recent := b.calls[max(0, len(b.calls)-recentMax):]
	b.mu.Unlock()
	switch n := rng.IntN(10); {
	case n < 2 && len(recent) > 0:
		// A box in the new primary's table must prove that the instance which sold it has moved there.
		again := recent[rng.IntN(len(recent))].Booking
		if keyOf(again) != "" && !strings.HasPrefix(again.Seat, "box-") {
			return again
		}
	case n < 4:
		next = max(0, next-rng.IntN(recentMax))
	}
	return b.newBooking(contestedSeat(next))
}

func (b *buyers) send(ctx context.Context, instance *program, booking seatcheck.Booking) seatcheck.Call {
	body := fmt.Appendf(nil, `{"Seat":%q,"Customer":%d}`, booking.Seat, booking.Customer)
	c := seatcheck.Call{Booking: booking, Began: time.Now()}
	text, err := call(ctx, http.MethodPost, instance.url+"/bookings", keyOf(booking), body)
	c.Answer = fmt.Sprintf("%s: %s", instance.name, text)
	var position struct{ ID int }
	status, answered := errors.AsType[*statusError](err)
	switch {
	case err == nil && json.Unmarshal(text, &position) == nil:
		c.Outcome = seatcheck.Acknowledged
		c.ID = position.ID
	case answered && status.code == http.StatusConflict:
		c.Outcome = seatcheck.Refused
	case err == nil || answered && !status.unsettled():
		c.Outcome = seatcheck.Unexpected
	default:
		c.Answer = fmt.Sprintf("%s: %v", instance.name, err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	c.Ended = time.Now()
	b.calls = append(b.calls, c)
	if c.Outcome != seatcheck.Unknown && booking.Seat == contestedSeat(b.next) {
		b.next++
	}
	return c
}

// start sends random bookings until stop is called.
func (b *buyers) start(ctx context.Context, seed uint64, instances []*program) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for i, instance := range slices.Repeat(instances, buyersPerInstance) {
		rng := rand.New(rand.NewPCG(seed, uint64(i)))
		running.Go(func() {
			for wait(ctx, time.Duration(rng.Int64N(int64(2*buyerPause)))) {
				b.send(ctx, instance, b.random(rng))
			}
		})
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// takeCalls returns the calls since it was last called.
func (b *buyers) takeCalls() []seatcheck.Call {
	b.mu.Lock()
	defer b.mu.Unlock()
	calls := b.calls
	b.calls = nil
	return calls
}

// longestPause returns the longest time without the acknowledgement of a newer transaction.
func (b *buyers) longestPause(since time.Time) (longest time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	newest := -1
	for _, c := range b.calls {
		if c.Outcome != seatcheck.Acknowledged || c.ID <= newest {
			continue
		}
		newest = c.ID
		if c.Ended.After(since) {
			longest = max(longest, c.Ended.Sub(since))
			since = c.Ended
		}
	}
	return longest
}
