// Package tracing exports the spans of a service to OpenTelemetry: for each decision with its
// attempts and appends, for the apply in each service that has the kind, and for each reaction. A
// transaction carries its trace through the log, so all of them are in one trace. Add a tracer to
// the options of package [applier/service]:
//
//	service.Open(ctx, service.Options{Tracer: tracing.New(provider), …})
//
// Spans have no keys, data or error messages. [Tracing] lists their names and attributes.
//
// [Tracing]: https://github.com/waltz-log/waltz/blob/main/docs/services/tracing.md
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
package tracing

import (
	"context"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/waltz-log/waltz/applier/internal/spans"
	"github.com/waltz-log/waltz/waltz"
)

// New returns a tracer for Options.Tracer of package service. If provider is nil, it uses the global one. Several services can share a tracer.
func New(provider trace.TracerProvider) spans.Tracer {
	if provider == nil {
		provider = otel.GetTracerProvider()
	}
	return spans.Wrap(recorder{provider.Tracer("github.com/waltz-log/waltz/applier/tracing")})
}

type recorder struct{ tracer trace.Tracer }

// childAgeMax is how old a transaction may be for a span to join its trace. Later, the span starts a trace with a link.
// Otherwise a timer that sets itself again would make a trace without an end.
const childAgeMax = time.Hour

func (r recorder) Start(ctx context.Context, s spans.Start) (context.Context, spans.Span) {
	// A sampler sees only the attributes that a span has at its start.
	options := append(make([]trace.SpanStartOption, 0, 4), trace.WithAttributes(attributes(&s)...))
	switch {
	case s.Cause != nil:
		ctx, options = consuming(ctx, s.Cause, options)
	case s.Operation == spans.Append:
		options = append(options, trace.WithSpanKind(trace.SpanKindProducer))
	case s.Request != nil:
		s.Name = s.Request.Pattern
		if !trace.SpanContextFromContext(ctx).IsValid() { // no middleware has started a span for the request
			ctx = propagation.TraceContext{}.Extract(ctx, propagation.HeaderCarrier(s.Request.Header))
			options = append(options, trace.WithSpanKind(trace.SpanKindServer))
		}
	}
	name := string(s.Operation)
	if s.Name != "" {
		name += " " + s.Name
	}
	ctx, started := r.tracer.Start(ctx, name, options...)
	if !started.IsRecording() {
		return ctx, nil
	}
	return ctx, &span{started, s.Operation}
}

// consuming returns the parent of a span that handles a transaction, and adds to its options.
func consuming(ctx context.Context, c *waltz.Committed, options []trace.SpanStartOption) (context.Context, []trace.SpanStartOption) {
	options = append(options, trace.WithSpanKind(trace.SpanKindConsumer))
	carried, found := c.TraceContext()
	if !found {
		return ctx, append(options, trace.WithNewRoot())
	}
	producer := trace.NewSpanContext(trace.SpanContextConfig{TraceID: carried.TraceID, SpanID: carried.SpanID, TraceFlags: trace.FlagsSampled, Remote: true})
	options = append(options, trace.WithLinks(trace.Link{SpanContext: producer}))
	if time.Since(c.Time) > childAgeMax {
		return ctx, append(options, trace.WithNewRoot())
	}
	return trace.ContextWithRemoteSpanContext(ctx, producer), options
}

// attributes follow OpenTelemetry's conventions for messaging. The kind of a transaction is its destination.
func attributes(s *spans.Start) []attribute.KeyValue {
	size := 2 // spans that are not sampled pay for this, too
	if isMessaging(s.Operation) {
		size = 8
	}
	all := append(make([]attribute.KeyValue, 0, size), attribute.String("waltz.service", s.Service))
	if s.Attempt > 0 {
		all = append(all, attribute.Int("waltz.attempt", s.Attempt))
	}
	if !isMessaging(s.Operation) {
		return all
	}
	all = append(all, attribute.String("messaging.system", "waltz"), attribute.String("messaging.operation.name", string(s.Operation)))
	if s.Kind != "" {
		all = append(all, attribute.String("messaging.destination.name", s.Kind))
	}
	if s.Cause != nil {
		all = append(all, attribute.String("messaging.destination.partition.id", s.Cause.Partition.String()))
	}
	if s.Operation == spans.Append {
		return append(all, attribute.String("messaging.operation.type", "send"))
	}
	return append(all, attribute.String("messaging.operation.type", "process"), attribute.String("messaging.consumer.group.name", s.Service))
}

func isMessaging(o spans.Operation) bool { return o != spans.Decide && o != spans.Attempt }

type span struct {
	otel      trace.Span
	operation spans.Operation
}

func (s *span) Carried() (waltz.TraceContext, bool) {
	c := s.otel.SpanContext()
	return waltz.TraceContext{TraceID: c.TraceID(), SpanID: c.SpanID()}, c.IsSampled()
}

func (s *span) Into(ctx context.Context) context.Context { return trace.ContextWithSpan(ctx, s.otel) }

func (s *span) End(e spans.End) {
	all := append(make([]attribute.KeyValue, 0, 4), attribute.String("waltz.outcome", e.Outcome))
	partition, id := "waltz.partition", "waltz.transaction_id"
	if isMessaging(s.operation) {
		partition, id = "messaging.destination.partition.id", "messaging.message.id"
	}
	if s.operation != spans.Attempt {
		all = append(all, attribute.String(partition, e.Partition.String()))
	}
	if e.ID != waltz.None {
		all = append(all, attribute.String(id, e.ID.String()))
	}
	switch {
	case e.Failed:
		all = append(all, attribute.String("error.type", e.Outcome))
		s.otel.SetStatus(codes.Error, e.Outcome)
	case e.AlreadyDone:
		all = append(all, attribute.Bool("waltz.already_done", true))
	case e.Outcome == spans.Conflict:
		all = append(all, attribute.String("waltz.conflict_with", e.Winner.String()))
	}
	s.otel.SetAttributes(all...)
	s.otel.End()
}
