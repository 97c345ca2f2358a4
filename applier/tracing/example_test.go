package tracing_test

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/tracing"
)

// serve runs a service that traces one request in a hundred, and all whose callers do.
func serve(ctx context.Context, exporter sdktrace.SpanExporter, o service.Options, events ...service.Event) error {
	provider := sdktrace.NewTracerProvider(
		sdktrace.WithBatcher(exporter),
		sdktrace.WithSampler(sdktrace.ParentBased(sdktrace.TraceIDRatioBased(0.01))))
	o.Tracer = tracing.New(provider)
	s, err := service.Open(ctx, o, events...)
	if err == nil {
		err = s.Run(ctx)
	}
	return errors.Join(err, provider.Shutdown(context.WithoutCancel(ctx)))
}

func order(d *service.Decision, o ordered) error {
	trace.SpanFromContext(d.Context()).SetAttributes(attribute.Int("shop.pieces", o.Pieces))
	return d.Put(o)
}
