package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"runtime/debug"
	"time"

	"github.com/waltz-log/waltz/admission"
	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/waltz"
)

// operation returns the handler of a route, with its limits, metrics and log lines.
func (a *API) operation(r route) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		began := time.Now()
		status := &statusWriter{ResponseWriter: w, status: http.StatusOK}
		a.metrics.inFlight.Inc()
		defer a.metrics.inFlight.Dec()
		if err := a.limited(r, status, req); err != nil {
			p := a.problemOf(err)
			a.tell(r, req, p)
			p.write(status)
		}
		a.metrics.observe(req.Method, r.path, status.status, time.Since(began))
	})
}

// limited serves a request within the limits of its route. It refuses the request if too many
// are being served.
func (a *API) limited(r route, w http.ResponseWriter, req *http.Request) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = internal.because("see the server's log").dueTo(fmt.Errorf("panic: %v\n%s", v, debug.Stack()))
		}
	}()
	if !r.limited {
		return r.serve(w, req)
	}
	select {
	case a.slots <- struct{}{}:
		defer func() { <-a.slots }()
	default:
		return overloaded.because("%d requests are running, and no more are accepted", a.InFlightMax)
	}
	ctx, cancel := context.WithTimeout(req.Context(), a.RequestMax)
	defer cancel()

	// The server notices that a caller leaves only once the body is read. The route meets an error of the body again.
	body := req.Body
	head, _ := io.ReadAll(io.LimitReader(body, a.BodyBytesMax))

	// Each route has its own lane, so transfers don't queue behind slow statements.
	place, err := a.gate.Enter(ctx, admission.Request{Lane: req.Pattern, Bytes: admission.RequestBytes + len(head)})
	if err != nil {
		return overloaded.because("this attempt was not begun: send it again later").dueTo(err)
	}
	defer place.Leave()

	req = req.WithContext(ctx)
	req.Body = http.MaxBytesReader(w, io.NopCloser(io.MultiReader(bytes.NewReader(head), body)), a.BodyBytesMax)
	err = r.serve(w, req)
	if p, is := errors.AsType[*problem](err); is && p.kind == tooLarge {
		// Many clients send the whole body before they read the answer. If the connection
		// closed in the meantime, they would get an error and not the answer.
		_, _ = io.CopyN(io.Discard, body, discardMax)
	}
	return err
}

// discardMax is how much is read of a body that is too large.
const discardMax = 64 << 20

// problemOf turns an error into an answer.
func (a *API) problemOf(err error) *problem {
	if p, is := errors.AsType[*problem](err); is {
		return p
	}
	switch {
	case a.Ledger.Passes(err):
		return databaseUnavailable.because("try again").dueTo(err)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return databaseUnavailable.because("it took longer than %s", a.RequestMax).dueTo(err)
	case errors.Is(err, waltz.ErrSealed), errors.Is(err, waltz.ErrOtherCluster), errors.Is(err, waltz.ErrCorrupt):
		return logUnavailable.because("the log has moved or is damaged: send the request again later").dueTo(err)
	case errors.Is(err, applier.ErrOtherLog), errors.Is(err, applier.ErrDiverged), errors.Is(err, waltz.ErrDiverged), errors.Is(err, applier.ErrInconsistent):
		return notReady.because("the view does not match the log: send the request again later").dueTo(err)
	}
	return internal.because("see the server's log").dueTo(err)
}

// tell logs a problem that has a cause. Only bugs are logged as errors. Otherwise there would
// be an error for each request while the log can't be reached.
func (a *API) tell(r route, req *http.Request, p *problem) {
	level := slog.LevelDebug
	if p.kind == internal {
		level = slog.LevelError
	}
	if p.cause != nil {
		a.Logger.Log(req.Context(), level, "request failed", "method", req.Method, "route", r.path, "problem", p.kind.name, "error", p.cause)
	}
}

// statusWriter remembers the status of the answer.
type statusWriter struct {
	http.ResponseWriter
	status int
}

func (w *statusWriter) WriteHeader(status int) {
	w.status = status
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap is for http.ResponseController.
func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
