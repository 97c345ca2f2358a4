package admission_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/admission"
)

// fill enters up to 1,000 requests of 10 bytes.
func fill(t *testing.T, gate *admission.Gate, lane string) (places []*admission.Place) {
	for range 1000 {
		place, err := gate.Enter(t.Context(), admission.Request{Lane: lane, Bytes: 10})
		if err != nil {
			require.ErrorIs(t, err, admission.ErrMemory)
			break
		}
		places = append(places, place)
	}
	return places
}

func TestAFloodLeavesMemoryForOtherLanes(t *testing.T) {
	gate := admission.New(admission.Options{BytesMax: 1000})

	queries := fill(t, gate, "query")
	writes := fill(t, gate, "write")

	require.NotEmpty(t, writes)
	require.InDelta(t, 95, len(queries)+len(writes), 5)
	require.ErrorIs(t, writes[0].Grow(100), admission.ErrOverloaded)
}

func TestMemoryComesBackOnce(t *testing.T) {
	gate := admission.New(admission.Options{BytesMax: 1000})
	places := fill(t, gate, "a")
	require.NoError(t, places[0].Move("b"))
	require.NoError(t, places[0].Grow(30))

	for _, place := range places {
		place.Leave()
		require.NoError(t, place.Grow(30))
		place.Leave()
	}

	require.Len(t, fill(t, gate, "a"), len(places))
}

func TestAdmitAllHasNoBudget(t *testing.T) {
	require.Len(t, fill(t, admission.New(admission.Options{BytesMax: 1, AdmitAll: true}), "a"), 1000)
}

func TestALaneThatStandsStill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := admission.New(admission.Options{})
		for range 20 {
			place, _ := gate.Enter(t.Context(), admission.Request{Lane: "a"})
			place.Leave()
		}
		fill(t, gate, "a")
		time.Sleep(time.Second)
		require.False(t, gate.Busy())

		_, err := gate.Enter(t.Context(), admission.Request{Lane: "a", HandBackAfter: 10 * ms})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.True(t, gate.Busy())

		began := time.Now()
		_, err = gate.Enter(t.Context(), admission.Request{Lane: "a"})
		require.NoError(t, err, "the running requests may be waiting for this one")
		require.Less(t, time.Since(began), 500*ms)
	})
}

func TestOneCallerWhoCancelsManyRequestsIsNoOverload(t *testing.T) {
	simulate(t, "burst", func(t *testing.T, w *world) {
		d := disk(100)
		burst := &stream{rate: 600, from: 3, to: 4, backend: d}
		for range 30 {
			w.callers.Go(func() {
				time.Sleep(5 * time.Second)
				w.call(w.gates[0], &stream{patience: 100 * ms, backend: d})
			})
		}

		w.run(burst, &stream{rate: 20, to: 3, backend: d})

		require.Zero(t, burst.failures(0))
	})
}

func BenchmarkEnter(b *testing.B) {
	gate := admission.New(admission.Options{})
	for b.Loop() {
		place, _ := gate.Enter(b.Context(), admission.Request{Lane: "a", Bytes: admission.RequestBytes})
		place.Leave()
	}
}
