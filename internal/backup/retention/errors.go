package retention

import (
	"errors"
	"fmt"
)

// Errors of a change that was not made. They add nothing to the message.
var (
	// ErrInvalid: the request is wrong for every log with this number of partitions.
	ErrInvalid = errors.New("the retention is invalid")
	// ErrRefused: the request would lose transactions of this log, or could.
	ErrRefused = errors.New("the retention was refused")
)

// rejection is an error with its own message, and one of the sentinels as its kind.
type rejection struct {
	error
	kind error
}

func (r rejection) Unwrap() []error { return []error{r.error, r.kind} }

func invalidf(format string, args ...any) error {
	return rejection{fmt.Errorf(format, args...), ErrInvalid}
}

func refusef(format string, args ...any) error {
	return rejection{fmt.Errorf(format, args...), ErrRefused}
}
