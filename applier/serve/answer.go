package serve

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/dryrun"
	"github.com/waltz-log/waltz/internal/base/httpserver"
	"github.com/waltz-log/waltz/internal/fingerprint"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Answers turns the results of runs and reads into HTTP answers. The zero value works.
type Answers struct {
	// Fault recognizes the errors of the database, so that those which pass get status 503. Pass the method
	// Fault of the view's Database. Default: they get 500.
	Fault func(error) (applier.Fault, bool)
	// Logger gets the errors that are answered with 500, because callers don't see them. Default slog.Default().
	Logger *slog.Logger
}

// Write answers with a value as JSON. If err is not nil, it answers with {"error": …} as [Answers.Status] says.
func (a Answers) Write(w http.ResponseWriter, value any, err error) {
	status := http.StatusOK
	if err != nil {
		var text string
		status, text = a.Status(err)
		value = map[string]string{"error": text}
	}
	if status == http.StatusInternalServerError {
		cmp.Or(a.Logger, slog.Default()).Error("request failed", "error", err)
	}
	if err := httpserver.WriteJSON(w, status, value); err != nil {
		a.Write(w, nil, err)
	}
}

// Status returns the HTTP status for the error of a run, a snapshot or a wait, and a text that any caller may see.
//
// If the outcome of a run is unknown, the status is 503 only if its Work has a Key, and otherwise 500, because clients
// and proxies repeat a request after a 503. So that key must follow from the request, and not be made up for each attempt.
func (a Answers) Status(err error) (status int, text string) {
	const unavailable = http.StatusServiceUnavailable
	if declined, is := errors.AsType[*txcontext.DeclinedError](err); is {
		return http.StatusConflict, declined.Reason.Error()
	}

	// The first two cases come first, because the transaction is or may be committed, whatever else the error wraps.
	switch {
	case has[*txcontext.NotAppliedError](err):
		return http.StatusAccepted, "this was done, but reads do not show it yet"
	case has[*waltz.UnknownError](err):
		return fingerprint.AnswerUnknown(err)
	case errors.Is(err, txcontext.ErrKeyReused):
		return http.StatusUnprocessableEntity, "this Idempotency-Key was used for another request: use a new key for each request"
	case errors.Is(err, txcontext.ErrVoid):
		return http.StatusGone, "what this Idempotency-Key has done was declared void: to do it again, use a new key"
	case has[*dryrun.UnfitError](err):
		unfit, _ := errors.AsType[*dryrun.UnfitError](err)
		return http.StatusBadRequest, unfit.Error()
	case errors.Is(err, waltz.ErrNotUTF8):
		return http.StatusBadRequest, waltz.ErrNotUTF8.Error()
	case has[*txcontext.IncompleteError](err):
		return unavailable, "this attempt did nothing: some transactions could not be applied, and an operator must repair this"
	case errors.Is(err, applier.ErrOutdated):
		return unavailable, "this attempt did nothing: this instance waits for a newer release; try again"
	case errors.Is(err, txcontext.ErrClosed):
		return unavailable, "this attempt did nothing: this instance is shutting down; try again"
	case has[*txcontext.ExpiredError](err):
		return unavailable, "this attempt did nothing: the time ran out; try again"
	case has[*applier.WaitError](err):
		return unavailable, "this instance does not have the transaction yet; try again"
	case errors.Is(err, waltz.ErrSealed), errors.Is(err, waltz.ErrUnavailable), errors.Is(err, waltz.ErrStorageFull):
		return unavailable, "this attempt did nothing: the log takes no transactions at the moment; try again"
	case errors.Is(err, waltz.ErrDiverged), errors.Is(err, applier.ErrDiverged):
		return unavailable, "this attempt did nothing: the log has lost transactions that this instance has read; try again"
	case errors.Is(err, waltz.ErrTooLarge):
		return http.StatusRequestEntityTooLarge, "the transaction is too large for the log"
	case errors.Is(err, waltz.ErrTooManyLocks):
		return http.StatusRequestEntityTooLarge, "the transaction has too many locks for the log: split the request"
	case errors.Is(err, waltz.ErrInvalidKey):
		return http.StatusBadRequest, "the idempotency key must be UTF-8, and have at most 255 bytes"
	case a.passes(err):
		return unavailable, "the database can't be used at the moment; try again"
	}
	return http.StatusInternalServerError, "internal error"
}

func (a Answers) passes(err error) bool {
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) || errors.Is(err, txcontext.ErrSchemaChanged) {
		return true
	}
	if a.Fault == nil {
		return false
	}
	fault, is := a.Fault(err)
	return is && fault.Class.Transient()
}

func has[E error](err error) bool {
	_, is := errors.AsType[E](err)
	return is
}
