package waltz

import (
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/waltz/internal/monitor"
)

// ErrDenied means that the log's policy does not give the client's certificate the role that a
// call needs. The error also matches [ErrInvalid], as trying again does not help. But if an append
// loses its role while it is sent again, ErrDenied is the cause inside an [UnknownError].
var ErrDenied = errors.New("permission denied")

// deniedError is a refusal for a missing role that is certain to have changed nothing.
type deniedError struct{ error }

func (e deniedError) Unwrap() []error { return []error{e.error, ErrInvalid} }

// denial returns the error of a refusal for a missing role, or nil if o is something else.
func denial(o monitor.Outcome) error {
	why, is := wire.Denial(o.Message)
	if !is {
		return nil
	}
	err := fmt.Errorf("%w: %s", ErrDenied, why)
	if o.Reason == monitor.Invalid {
		return deniedError{err}
	}
	return err
}
