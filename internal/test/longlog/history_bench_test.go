package longlog

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/waltz"
)

// BenchmarkReaders compares a row's history with a bare scan, and fills a receiver that takes 50 ms for a batch.
func BenchmarkReaders(b *testing.B) {
	s := newSite(b, "postgresql")
	s.seed(*events, func(int, *transfer) {})
	s.run("rebuild")

	scan, history := s.scanAndHistory()
	b.ReportMetric(float64(*events)/history.Seconds(), "history-events/s")
	b.ReportMetric(float64(scan)/float64(history), "history/scan")
	b.ReportMetric(s.deliveryRate(min(*events, 200_000)), "subscription-events/s")

	s = s.version(2)
	s.run("rebuild")
	scan, history = s.scanAndHistory()
	b.ReportMetric(float64(scan)/float64(history), "history-of-version-2/scan")
}

// scanAndHistory returns the mean times of alternating runs. Both connect as the command does.
func (s site) scanAndHistory() (scan, history time.Duration) {
	const runs = 5
	ctx := s.t.Context()
	s.Command = "verify"

	for range runs {
		began := time.Now()
		log, err := s.dial(ctx)
		require.NoError(s.t, err)
		for _, err = range log.Read(ctx, 0, 0, waltz.ID(*events)) {
		}
		require.NoError(s.t, err)
		log.Close()
		scan += time.Since(began) / runs

		began = time.Now()
		for _, err := range service.History(ctx, s.options(), service.HistoryQuery{Table: "accounts", Key: []string{"42"}}, transferred) {
			require.NoError(s.t, err)
		}
		history += time.Since(began) / runs
	}
	return scan, history
}

func (s site) deliveryRate(count int) float64 {
	began := sync.OnceValue(time.Now)
	rate := make(chan float64, 1)
	delivered := 0
	feed := service.Subscribe("feed", func(ctx context.Context, batch []service.Message) error {
		began()
		err := retry.Sleep(ctx, 50*time.Millisecond)
		if delivered += len(batch); delivered >= count && len(rate) == 0 {
			rate <- float64(delivered) / time.Since(began()).Seconds()
		}
		return err
	}, transfer{}).FromBeginning()

	instance, err := service.Open(s.t.Context(), s.options(), transferred, feed)
	require.NoError(s.t, err)
	defer parallel.Start(s.t.Context(), func(ctx context.Context) { instance.Run(ctx) })()
	return <-rate
}
