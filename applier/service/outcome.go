package service

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waltz-log/waltz/admission"
	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/applier/service/internal/deciding/damage"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/peers"
	"github.com/waltz-log/waltz/internal/fingerprint"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Decline returns the error with which a decision ends without a transaction. reason is for the
// caller, for example that an item is sold out.
func Decline(reason error) error { return txcontext.Decline(reason) }

// Invalid is like [Decline], for a request that can never succeed, for example because a name is
// missing. In HTTP, the answer is 400 and not 409.
func Invalid(reason error) error { return model.Invalid(reason) }

// NotFound is like [Decline], for a request that names something which does not exist. In HTTP, the answer is 404.
// The error matches [ErrNotFound].
func NotFound(reason error) error { return model.NotFound(reason) }

// Refuse is like [Invalid], with an HTTP status from 400 to 499, such as 401 or 403. Its code is [CodeInvalid],
// except that 404 means [NotFound] and 409 means [Decline].
func Refuse(status int, reason error) error {
	switch {
	case status/100 != 4 || reason == nil:
		return fmt.Errorf("service.Refuse with the status %d: want a status from 400 to 499, and a reason", status)
	case status == http.StatusNotFound:
		return NotFound(reason)
	case status == http.StatusConflict:
		return Decline(reason)
	}
	return Invalid(&statusError{reason, status})
}

// statusError is the reason of [Refuse].
type statusError struct {
	error
	status int
}

func (e *statusError) Unwrap() error { return e.error }

// httpStatus returns the HTTP status of an error that has a code.
func httpStatus(code Code, err error) int {
	if chosen, is := errors.AsType[*statusError](err); is && code == CodeInvalid {
		return chosen.status
	}
	if code == CodeUnknown {
		status, _ := fingerprint.AnswerUnknown(err)
		return status
	}
	return code.HTTPStatus()
}

// ErrNotFound is in the errors of [NotFound].
var ErrNotFound = model.ErrNotFound

// Unchanged returns the error with which a decision says that all is as the caller wants it already. Nothing is
// committed, and the call succeeds with the ID waltz.None. Like a decline, this is based on everything that was
// committed before the call.
func Unchanged() error { return txcontext.Decline(errUnchanged) }

var errUnchanged = errors.New("nothing to do")

// Code says what the end of a request means for its caller.
type Code int

// The codes. After all but CodeOK and CodeUnknown, the call that returned the error has committed nothing.
// An earlier call, or an earlier attempt with the same idempotency key, may have.
const (
	CodeOK          Code = iota // it is committed, or there was nothing to do
	CodeInvalid                 // it can never succeed
	CodeNotFound                // it names something that does not exist
	CodeDeclined                // the decision has said no
	CodeKeyReused               // its idempotency key belongs to another request, or to a void transaction
	CodeUnavailable             // it can be sent again
	CodeUnknown                 // it may be committed; sending it again with the same key tells
	CodeInternal                // there is a mistake in the service
	CodeMisdirected             // its partition belongs to another database: see [Options.Partitions]
)

var meanings = [...]struct {
	name string
	http int
	grpc codes.Code
	text string // for the caller, unless the error has a reason
}{
	CodeOK:          {"ok", http.StatusOK, codes.OK, ""},
	CodeInvalid:     {"invalid", http.StatusBadRequest, codes.InvalidArgument, ""},
	CodeNotFound:    {"not_found", http.StatusNotFound, codes.NotFound, ""},
	CodeDeclined:    {"declined", http.StatusConflict, codes.FailedPrecondition, ""},
	CodeKeyReused:   {"key_reused", http.StatusUnprocessableEntity, codes.AlreadyExists, ""},
	CodeUnavailable: {"unavailable", http.StatusServiceUnavailable, codes.Unavailable, "the service is unavailable: try again, but repeat a change only if it has an Idempotency-Key"},
	CodeUnknown:     {"unknown", http.StatusInternalServerError, codes.DeadlineExceeded, ""},
	CodeInternal:    {"internal", http.StatusInternalServerError, codes.Internal, "there is a mistake in the service, see its log"},
	CodeMisdirected: {"misdirected", http.StatusMisdirectedRequest, codes.OutOfRange, ""},
}

const overloadedText = "the service is overloaded: try again later, but repeat a change only if it has an Idempotency-Key"

// String returns the name of the code, as it is in metrics.
func (c Code) String() string { return meanings[c].name }

// HTTPStatus returns the status of the code in HTTP. That of [CodeUnknown] is 500, because a code does not tell whether
// the request has an idempotency key. [Service.Answer] knows that, and then answers 503.
func (c Code) HTTPStatus() int { return meanings[c].http }

// CodeOf says what the error of a decision or of a read means for the caller.
func (s *Service) CodeOf(err error) Code { return s.current().decider.codeOf(err) }

func (d *decider) codeOf(err error) Code {
	err = txcontext.Final(err)
	switch outcome := txcontext.OutcomeOf(err); outcome {
	case txcontext.Committed:
		return CodeOK
	case txcontext.Unknown:
		return CodeUnknown
	default:
		r, refused := errors.AsType[model.Refusal](err)
		switch {
		case outcome == txcontext.Declined && !refused:
			return CodeDeclined
		case refused && r.Missing:
			return CodeNotFound
		case refused:
			return CodeInvalid
		case misdirected(err) != nil:
			return CodeMisdirected
		case d.passes(err):
			return CodeUnavailable
		case errors.Is(err, ErrKeyReused), errors.Is(err, txcontext.ErrVoid):
			return CodeKeyReused
		case errors.Is(err, waltz.ErrTooLarge), errors.Is(err, waltz.ErrTooManyLocks):
			return CodeInvalid
		}
		return CodeInternal
	}
}

// unavailableErrors are the fault of neither the request nor the service's code. The request can
// succeed later, or on another instance.
var unavailableErrors = []error{
	context.DeadlineExceeded, context.Canceled, admission.ErrOverloaded,

	// The instance is stopping, or a deploy is not finished.
	memory.ErrEnded, txcontext.ErrClosed, waltz.ErrClosed, ErrFenced, ErrOutdated, ErrIncompatible, ErrReportUnavailable,

	// The log can't serve, or has moved.
	waltz.ErrUnavailable, waltz.ErrStorageFull, waltz.ErrCorrupt, waltz.ErrSealed, waltz.ErrOtherCluster,

	// The tables don't match the log. A request can notice that before the instance has stopped.
	applier.ErrOtherLog, applier.ErrDiverged, applier.ErrInconsistent, waltz.ErrDiverged, damage.ErrWrong,
}

// passes reports whether a request can succeed when it is sent again.
func (d *decider) passes(err error) bool {
	_, expired := errors.AsType[*txcontext.ExpiredError](err)
	_, incomplete := errors.AsType[*txcontext.IncompleteError](err)
	_, behind := errors.AsType[*applier.WaitError](err)
	for _, other := range unavailableErrors {
		if errors.Is(err, other) {
			return true
		}
	}
	reopening := d.witness.Err() != nil // its closed parts fail in many ways
	return expired || incomplete || behind || reopening || d.tables != nil && d.tables.Transient(err)
}

// Explain returns the code of an error, and a text that may be shown to the caller. What the caller must not see is logged.
// The text does not say that nothing was done, because the handler may have committed before the error.
func (s *Service) Explain(err error) (Code, string) {
	in := s.current()
	code := s.CodeOf(err)
	switch code {
	case CodeOK:
	case CodeUnavailable, CodeUnknown:
		if refusal, is := errors.AsType[*peers.Refusal](err); is && code == CodeUnavailable { // it is logged with its remedy
			return code, refusal.Conflicts[0].Text()
		}
		if code == CodeUnavailable && errors.Is(err, admission.ErrOverloaded) {
			in.logger.Repeated("requests are refused, because the service is overloaded", "error", err, "runbook", runbook.Overload.URL())
			return code, overloadedText
		}
		if errors.Is(err, waltz.ErrSealed) {
			in.logger.Once("sealed", "", "requests are refused", "error", err)
		} else if in.witness.Err() == nil { // a loss is logged once
			in.logger.Repeated("request failed, because the service is unavailable", "error", err)
		}
		if code == CodeUnknown {
			_, text := fingerprint.AnswerUnknown(err)
			return code, text
		}
		if _, is := errors.AsType[*txcontext.IncompleteError](err); is {
			return code, "this is unavailable until an operator has retried or discarded a dead letter"
		}
		if errors.Is(err, damage.ErrWrong) {
			return code, "this is unavailable until an operator has repaired the service's tables"
		}
	case CodeInternal:
		if errors.Is(err, errPanicked) { // it is logged with its stack
			return code, err.Error()
		}
		in.logger.Error("request failed; to refuse it on purpose, return service.Decline", "error", err)
	case CodeMisdirected:
		return code, misdirected(err).Error()
	default:
		if errors.Is(err, waltz.ErrTooManyLocks) {
			in.logger.Once("too many rows", "", "a request was refused, because it reads or changes more rows than a transaction can lock: divide it, for example with ForEach, or raise --locks-max of the log's servers", "error", err)
		}
		return code, reasonOf(err).Error()
	}
	return code, meanings[code].text
}

// reasonOf returns the reason of a decline, and any other error as it is.
func reasonOf(err error) error {
	if declined, is := errors.AsType[*txcontext.DeclinedError](txcontext.Final(err)); is {
		return declined.Reason
	}
	return err
}

// GRPCError returns an error as a gRPC server passes it on, with the text of [Service.Explain]. It is nil if the request is done.
//
//	CodeInvalid      InvalidArgument
//	CodeNotFound     NotFound
//	CodeDeclined     FailedPrecondition
//	CodeKeyReused    AlreadyExists
//	CodeUnavailable  Unavailable
//	CodeUnknown      Unavailable if the request has an idempotency key, and otherwise DeadlineExceeded
//	CodeInternal     Internal
//	CodeMisdirected  OutOfRange
//
// [Refuse] gives Unauthenticated for 401, and PermissionDenied for 403.
func (s *Service) GRPCError(err error) error {
	code, text := s.Explain(err)
	switch httpStatus(code, err) {
	case http.StatusUnauthorized:
		return status.Error(codes.Unauthenticated, text)
	case http.StatusForbidden:
		return status.Error(codes.PermissionDenied, text)
	case http.StatusServiceUnavailable:
		return status.Error(codes.Unavailable, text)
	}
	return status.Error(meanings[code].grpc, text)
}
