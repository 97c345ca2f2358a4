package admission_test

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/waltz-log/waltz/admission"
)

// busyRow makes one decision at a time, for the requests of all instances.
type busyRow chan struct{}

// decide reports whether a caller who waits for two seconds gets an answer.
func (row busyRow) decide(gate *admission.Gate) bool {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()

	place, err := gate.Enter(ctx, admission.Request{Lane: "route"})
	if err != nil || place.Move("row") != nil {
		return false
	}
	defer place.Leave()

	select {
	case row <- struct{}{}:
		time.Sleep(80 * ms)
		<-row
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// One instance's trial can fail because of the other's backlog. It must then try again soon.
func TestTwoInstancesKeepABusyRowUseful(t *testing.T) {
	for seed := range uint64(12) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			time.Sleep(time.Duration(random.IntN(10_000)) * ms)
			gates := []*admission.Gate{admission.New(admission.Options{}), admission.New(admission.Options{})}
			for _, gate := range gates {
				for range 30 {
					place, _ := gate.Enter(t.Context(), admission.Request{Lane: "route"})
					time.Sleep(6 * ms)
					place.Leave()
				}
			}

			row := make(busyRow, 1)
			var served atomic.Int64
			var callers sync.WaitGroup
			for began := time.Now(); time.Since(began) < 13*time.Second; {
				gate := gates[random.IntN(2)]
				callers.Go(func() {
					answered := row.decide(gate)
					if !answered {
						answered = row.decide(gate)
					}
					if at := time.Since(began); answered && at > 5*time.Second && at < 13*time.Second {
						served.Add(1)
					}
				})
				time.Sleep(time.Duration(random.ExpFloat64() / 50 * float64(time.Second)))
			}
			callers.Wait()

			assert.Greater(t, served.Load(), int64(40), "of 100 possible decisions, with the seed %d", seed)
		})
	}
}
