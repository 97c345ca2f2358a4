package tracing_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
)

// The shop charges an order through a provider that fails once. Then the warehouse ships it.
func TestOneTraceThroughReactions(t *testing.T) {
	type (
		charged struct{ Order string }
		shipped struct{ Order string }
	)
	w := newWorld(t)
	var calls atomic.Int32
	parents := make(chan string, 2)
	provider := httptest.NewServer(http.HandlerFunc(func(answer http.ResponseWriter, r *http.Request) {
		parents <- r.Header.Get("traceparent")
		if calls.Add(1) == 1 {
			answer.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer provider.Close()
	charge := service.Effect("charge", func(ctx context.Context, _ string, o ordered) (any, error) {
		r, err := http.NewRequestWithContext(ctx, "POST", provider.URL, nil)
		if err != nil {
			return nil, err
		}
		propagation.TraceContext{}.Inject(ctx, propagation.HeaderCarrier(r.Header))
		answer, err := provider.Client().Do(r)
		if err != nil {
			return nil, err
		}
		defer answer.Body.Close()
		if answer.StatusCode != http.StatusOK {
			return nil, errors.New("secret")
		}
		return charged{o.Order}, nil
	}).With(service.ReactionOptions{BackoffMin: time.Millisecond, Timeout: waitMax})
	onCharged := service.Apply("charged", func(*service.Writes, charged) {})
	ship := service.Then("ship", time.Millisecond, func(d *service.Decision, c charged) error { return d.Put(shipped(c)) })

	warehouse, _ := start(t, w.options("warehouse", postgres.At(servers.PostgreSQL(t).NewDatabase(t))), onCharged, service.Apply("shipped", func(*service.Writes, shipped) {}), ship)
	settle(t, warehouse) // its reaction has begun
	shop, _ := start(t, w.options("shop", onSQLite(t)), onOrdered, onCharged, charge)
	require.Equal(t, 200, post(shop, `{"Order":"secret-order","Pieces":1}`, "traceparent", sampled))

	const (
		first  = "caller > decide POST /orders/{shop} > append ordered"
		second = first + " > react charge > decide charge > append charged"
		third  = second + " > react ship > decide ship > append shipped"
	)
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		assert.ElementsMatch(t, []string{
			"caller > decide POST /orders/{shop}: shop ok",
			first + ": shop ok",
			first + " > apply ordered: shop ok",
			first + " > react charge: shop failed!",
			first + " > react charge: shop ok",
			first + " > react charge > decide charge: shop ok",
			second + ": shop ok",
			second + " > apply charged: shop ok",
			second + " > apply charged: warehouse ok",
			second + " > react ship: warehouse ok",
			second + " > react ship > decide ship: warehouse ok",
			third + ": warehouse ok",
			third + " > apply shipped: warehouse ok",
		}, slices.DeleteFunc(w.paths(), func(path string) bool { return strings.Contains(path, "> attempt:") }))
	}, waitMax, 5*time.Millisecond)

	spans := w.exporter.GetSpans()
	succeeded := named(t, spans, "react charge", "shop")
	require.Equal(t, trace.SpanKindConsumer, succeeded.SpanKind)
	require.Contains(t, succeeded.Attributes, attribute.Int("waltz.attempt", 2))
	require.Contains(t, <-parents, callersTrace)
	require.Equal(t, "00-"+callersTrace+"-"+succeeded.SpanContext.SpanID().String()+"-01", <-parents)
	require.NotContains(t, fmt.Sprintf("%+v", spans), "secret")
}

func TestBatchContinuesTheTraceOfItsFirstEvent(t *testing.T) {
	w := newWorld(t)
	var seen atomic.Value
	feed := service.Subscribe("feed", func(ctx context.Context, _ []service.Message) error {
		seen.Store(trace.SpanContextFromContext(ctx).TraceID().String())
		return nil
	}, ordered{})
	shop, _ := start(t, w.options("shop", onSQLite(t)), onOrdered, feed)
	require.Equal(t, 200, post(shop, `{"Order":"a","Pieces":1}`, "traceparent", sampled))

	require.EventuallyWithT(t, func(t *assert.CollectT) {
		assert.Contains(t, w.paths(), "caller > decide POST /orders/{shop} > append ordered > react feed: shop ok")
	}, waitMax, 5*time.Millisecond)
	require.Equal(t, callersTrace, seen.Load())
}
