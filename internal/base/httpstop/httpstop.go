// Package httpstop ends an HTTP server behind a load balancer. The balancer keeps sending requests until it has
// seen the readiness check fail, so the port must stay open for that long.
package httpstop

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
)

// DelayDefault lets a balancer that checks each second see two failures.
const DelayDefault = 3 * time.Second

// Times describe a stop.
type Times struct {
	// Began is when the readiness check began to fail. Delay and Max count from then.
	Began time.Time
	// Delay is how long the port stays open. It takes at most half of Max, because the last requests need time, too.
	Delay time.Duration
	// RequestsMax is how long the accepted requests may take after that.
	RequestsMax time.Duration
	// Max limits the whole stop. With 0, there is no such limit.
	Max time.Duration
}

// Stop serves until the delay is over or running ends. Then it closes the port, and waits for the accepted requests.
// If they take too long, it closes their connections, and returns an error.
func Stop(running context.Context, server *http.Server, t Times) error {
	if t.Max > 0 {
		t.Delay = min(t.Delay, t.Max/2)
	}
	_ = retry.Sleep(running, t.Delay-time.Since(t.Began)) // a program that has failed serves no longer

	if t.Max > 0 {
		t.RequestsMax = min(t.RequestsMax, t.Max-time.Since(t.Began))
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(running), t.RequestsMax)
	defer cancel()
	if err := server.Shutdown(ctx); err != nil {
		return errors.Join(err, server.Close())
	}
	return nil
}
