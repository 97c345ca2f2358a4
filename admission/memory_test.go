package admission_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/admission"
)

// reserve enters a request, and reserves memory for it in the background.
func reserve(ctx context.Context, t *testing.T, gate *admission.Gate, bytes int) (*admission.Place, chan error) {
	place, err := gate.Enter(ctx, admission.Request{})
	require.NoError(t, err)
	return place, reserveMore(place, bytes)
}

func reserveMore(place *admission.Place, bytes int) chan error {
	result := make(chan error, 1)
	go func() { result <- place.Reserve(bytes) }()
	synctest.Wait()
	return result
}

func TestBodiesGetMemoryInTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := admission.New(admission.Options{BytesMax: 1000})
		first, _ := reserve(t.Context(), t, gate, 900)
		_, large := reserve(t.Context(), t, gate, 800)
		_, small := reserve(t.Context(), t, gate, 10)

		require.Empty(t, large)
		require.Empty(t, small)
		require.True(t, gate.LacksMemory())
		require.NotEmpty(t, fill(t, gate, "a request without a body")[:1])

		require.NoError(t, first.Reserve(10))
		require.NoError(t, <-large)
		require.NoError(t, <-small)
		require.False(t, gate.LacksMemory())
	})
}

func TestBodiesThatHaveHalfArrivedDoNotBlockEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := admission.New(admission.Options{BytesMax: 1000})
		older, _ := reserve(t.Context(), t, gate, 450)
		newer, _ := reserve(t.Context(), t, gate, 450)

		newerIsWhole := reserveMore(newer, 900)
		require.NoError(t, <-reserveMore(older, 900))
		require.Empty(t, newerIsWhole)

		older.Leave()
		require.NoError(t, <-newerIsWhole)
	})
}

func TestAWaitForMemoryEndsWithItsCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := admission.New(admission.Options{BytesMax: 1000})
		reserve(t.Context(), t, gate, 900)
		limited, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		impatient, leave := context.WithCancel(t.Context())

		_, timedOut := reserve(limited, t, gate, 500)
		_, left := reserve(impatient, t, gate, 500)
		_, behind := reserve(t.Context(), t, gate, 10)
		leave()

		require.ErrorIs(t, <-left, context.Canceled)
		require.ErrorIs(t, <-timedOut, admission.ErrMemory)
		require.NoError(t, <-behind)
	})
}
