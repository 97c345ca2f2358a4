// Package usage marks an error as a mistake in a command line. The command then ends with exit code 2.
package usage

import (
	"errors"
	"fmt"
)

type mistake struct{ error }

func (m mistake) Unwrap() error { return m.error }

// Errorf is [fmt.Errorf] for a mistake in a command line.
func Errorf(format string, args ...any) error { return mistake{fmt.Errorf(format, args...)} }

// Is reports whether err is or wraps an error of [Errorf].
func Is(err error) bool { return errors.As(err, new(mistake)) }
