package rounds

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// asked is the answer of a slow question.
type asked struct {
	began time.Time
	keys  []int
}

func slowQuestion(t *testing.T, takes time.Duration) *Question[int, asked] {
	return &Question[int, asked]{
		Life: t.Context(),
		Go:   func(run func()) { go run() },
		Ask: func(ctx context.Context, keys []int) (asked, error) {
			answer := asked{time.Now(), slices.Sorted(slices.Values(keys))}
			select {
			case <-time.After(takes):
				return answer, nil
			case <-ctx.Done():
				return answer, ctx.Err()
			}
		},
	}
}

func TestCallersShareRoundsThatBeginAfterTheirCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := slowQuestion(t, time.Second)
		start := time.Now()
		answers := make([]asked, 6)

		for n := range answers {
			go func() { answers[n], _ = q.Answer(t.Context(), n, n) }()
			<-time.After(time.Millisecond)
		}
		<-time.After(time.Minute)
		synctest.Wait()

		shared := asked{start.Add(time.Second), []int{2, 3, 4, 5}}
		require.Equal(t, []asked{{start, []int{0}}, {start.Add(time.Millisecond), []int{1}}, shared, shared, shared, shared}, answers)
	})
}

func TestARoundEndsWithItsLastCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := slowQuestion(t, time.Hour)
		start := time.Now()
		giveUp := func(after time.Duration) {
			ctx, cancel := context.WithTimeout(t.Context(), after)
			defer cancel()
			_, _ = q.Answer(ctx)
		}
		for range runningMax {
			go giveUp(time.Second)
			synctest.Wait()
		}

		go giveUp(time.Minute) // it shares the next round, and must not end it
		answer, err := q.Answer(t.Context())

		require.NoError(t, err)
		require.Equal(t, start.Add(time.Second), answer.began)
	})
}

func TestRoundsTakeTurnsUnderLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := slowQuestion(t, time.Second)
		start := time.Now()
		for range runningMax + crowd {
			go func() { _, _ = q.Answer(t.Context()) }()
			synctest.Wait()
		}
		<-time.After(1500 * time.Millisecond) // the crowd's round is on its way

		answer, err := q.Answer(t.Context())

		require.NoError(t, err)
		require.Equal(t, start.Add(2*time.Second), answer.began)
	})
}
