// Package options fills in the defaults of options and checks their ranges. One error
// lists all mistakes, each with the name of the option, its value and what is allowed.
package options

import (
	"errors"
	"fmt"
	"time"
)

// Mistakes collects what is wrong with the options of one package.
type Mistakes []error

// Want adds a mistake unless ok is true. The message should look like those of [Between]:
// "Name is VALUE: want ...".
func (m *Mistakes) Want(ok bool, format string, args ...any) {
	if !ok {
		*m = append(*m, fmt.Errorf(format, args...))
	}
}

// Err returns one error for all mistakes, or nil if there are none. It begins with what,
// for example "server options".
func (m Mistakes) Err(what string) error {
	if err := errors.Join(m...); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// Number is the type of an option that has a range.
type Number interface{ int | int64 | time.Duration }

// Between sets v to its default if it is 0. It adds a mistake if v is out of the range.
func Between[T Number](m *Mistakes, name string, v *T, otherwise, least, most T) {
	if *v == 0 {
		*v = otherwise
	}
	m.Want(*v >= least && *v <= most, "%s is %v: want %v to %v", name, *v, least, most)
}

// AtLeast is [Between] for an option that may be as large as the caller likes.
func AtLeast[T Number](m *Mistakes, name string, v *T, otherwise, least T) {
	if *v == 0 {
		*v = otherwise
	}
	m.Want(*v >= least, "%s is %v: want at least %v", name, *v, least)
}
