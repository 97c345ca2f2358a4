package gateway

import (
	"errors"
	"net/http"

	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/waltz"
)

func tooLarge(format string, args ...any) *problem.Problem {
	return problem.New(http.StatusRequestEntityTooLarge, "too-large", format, args...)
}

func diverged(cause any) *problem.Problem {
	return problem.New(http.StatusConflict, "diverged", "%v: this is another log, or it has lost its end: rebuild what you have built from it", cause)
}

func trimmed(cause any) *problem.Problem {
	return problem.New(http.StatusGone, "trimmed", "%v", cause)
}

func unknown(cause error) *problem.Problem {
	if errors.Is(cause, waltz.ErrTrimmed) {
		return problem.New(http.StatusGatewayTimeout, "unknown",
			"the transaction may be committed, and a repeat can't find out, because the log has discarded what it needs: %v", cause)
	}
	return problem.New(http.StatusGatewayTimeout, "unknown",
		"the transaction may be committed, now or later: if it has a key or a request_id, send it again unchanged, and otherwise look for it in the log: %v", cause)
}

// naming adds the position of the transaction that a problem is about.
func naming(p *problem.Problem, partition waltz.Partition, id waltz.ID) *problem.Problem {
	return p.With("partition", partition).With("transaction_id", id)
}

// problemOf returns the answer for an error of the gateway or of the client.
func problemOf(err error) *problem.Problem {
	if p, is := errors.AsType[*problem.Problem](err); is {
		return p
	}
	if e, is := errors.AsType[*waltz.UnknownError](err); is { // first, since it wraps others
		return unknown(e.Err)
	}
	if e, is := errors.AsType[*waltz.LockConflictError](err); is {
		return naming(problem.New(http.StatusConflict, "lock-conflict",
			"transaction %d took one of the locks after your high-water mark: read up to it, and decide again", e.TransactionID), e.Partition, e.TransactionID)
	}
	if e, is := errors.AsType[*waltz.StaleError](err); is {
		return naming(problem.New(http.StatusConflict, "stale",
			"the high-water mark is too old to check the locks: read at least up to transaction %d, and decide again", e.Floor), e.Partition, e.Floor)
	}
	switch {
	case errors.Is(err, waltz.ErrDenied):
		return problem.New(http.StatusForbidden, "denied", "the log refuses the gateway's own certificate: %v", err)
	case errors.Is(err, waltz.ErrTooLarge), errors.Is(err, waltz.ErrTooManyLocks):
		return tooLarge("%v", err)
	case errors.Is(err, waltz.ErrSealed):
		return problem.New(http.StatusConflict, "sealed", "%v", err)
	case errors.Is(err, waltz.ErrInvalid):
		return problem.Invalid("%v", err)
	case errors.Is(err, waltz.ErrOutOfRange):
		return problem.NotFound("%v", err)
	case errors.Is(err, waltz.ErrDiverged):
		return diverged(err)
	case errors.Is(err, waltz.ErrTrimmed):
		return trimmed(err)
	case errors.Is(err, waltz.ErrCorrupt):
		return problem.New(http.StatusInternalServerError, "damaged", "%v: waltz status says what to do", err)
	}
	return problem.Unavailable("%v: try again", err)
}
