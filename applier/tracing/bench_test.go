package tracing_test

import (
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/tracing"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/waltz"
)

// BenchmarkDecide has 64 callers on two cores, and an exporter that drops the spans.
func BenchmarkDecide(b *testing.B) {
	for _, share := range []float64{-1, 0, 0.01, 1} {
		name := fmt.Sprint("sampled=", share)
		if share < 0 {
			name = "no-tracer"
		}
		b.Run(name, func(b *testing.B) {
			o := service.Options{
				Name: "shop", Database: onSQLite(b), Log: "file://" + b.TempDir(), Schemes: []waltz.Scheme{embedded.Scheme}, Logger: slog.New(slog.DiscardHandler),
			}
			if share >= 0 {
				provider := sdktrace.NewTracerProvider(sdktrace.WithBatcher(tracetest.NewNoopExporter()), sdktrace.WithSampler(sdktrace.ParentBased(sdktrace.TraceIDRatioBased(share))))
				defer func() { require.NoError(b, provider.Shutdown(b.Context())) }()
				o.Tracer = tracing.New(provider)
			}
			s, _ := start(b, o, service.Apply("ordered", func(w *service.Writes, o ordered) { orders.Put(w, o.Order, o) }, orders))
			put(b, s, ordered{"first", 1})
			var n atomic.Int64
			b.SetParallelism(32)
			b.ReportAllocs()
			b.ResetTimer()
			b.RunParallel(func(pb *testing.PB) {
				for pb.Next() {
					put(b, s, ordered{fmt.Sprint(n.Add(1)), 1})
				}
			})
			require.NoError(b, s.CatchUp(b.Context()))
			b.StopTimer()
		})
	}
}
