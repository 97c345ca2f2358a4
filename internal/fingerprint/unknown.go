package fingerprint

import (
	"errors"
	"net/http"

	"github.com/waltz-log/waltz/waltz"
)

// keyedError is the unknown outcome of a request whose repeat will be recognized.
type keyedError struct{ error }

func (e keyedError) Unwrap() error { return e.error }

// NoteKey lets the error of an unknown outcome remember that its request has an idempotency key. It returns any
// other error as it is.
func NoteKey(err error, key string) error {
	if _, unknown := errors.AsType[*waltz.UnknownError](err); unknown && key != "" {
		return keyedError{err}
	}
	return err
}

// AnswerUnknown returns the HTTP status and the text for an unknown outcome. Proxies and clients repeat a request after
// a 503, and without a key it might then commit twice. So only an error from [NoteKey] gets that status.
func AnswerUnknown(err error) (status int, text string) {
	if _, keyed := errors.AsType[keyedError](err); keyed {
		return http.StatusServiceUnavailable, "it is not known whether this was done: send it again with the same Idempotency-Key to find out"
	}
	return http.StatusInternalServerError, "it is not known whether this was done: check that first, because without an Idempotency-Key a repeat may do it twice"
}
