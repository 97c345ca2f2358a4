package sqlviews

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// TakenError means that the name of a new view belongs to somebody else.
type TakenError struct{ Name string }

func (e *TakenError) Error() string { return "the database already has a table or view " + e.Name }

// ErrNeeded means that a reader's own view, or another object, would no longer work after a change.
var ErrNeeded = errors.New("change or drop that first, or keep what it reads")

// Needed returns an [ErrNeeded] for an object.
func Needed(object string, cause any) error {
	return fmt.Errorf("nothing was changed, because %s would no longer work (%s): %w", object, cause, ErrNeeded)
}

// WrongSQL returns the error for a view whose query the database refuses.
func WrongSQL(view string, cause error) error {
	const wrongArguments = 1210
	if hasNumber(cause, wrongArguments) && strings.Contains(cause.Error(), "JSON_TABLE") {
		cause = fmt.Errorf("%w: MySQL takes a view's column only in an expression, so write JSON_TABLE(coalesce(column), …)", cause)
	}
	return fmt.Errorf("the database refuses the SQL view %s: %w", view, cause)
}

// Denied reports whether MySQL has refused a statement because the user lacks a privilege.
func Denied(err error) bool { return hasNumber(err, 1044, 1142, 1143, 1227) }

// hasNumber reports whether an error of MySQL has one of some numbers. The driver's error has no method
// for the number, and this package must not link the driver.
func hasNumber(err error, numbers ...int) bool {
	return err != nil && slices.ContainsFunc(numbers, func(n int) bool { return strings.Contains(err.Error(), fmt.Sprintf("Error %d (", n)) })
}
