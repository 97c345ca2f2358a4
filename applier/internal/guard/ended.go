package guard

// Ended returns the error of a call whose context has ended with end. It wraps both errors, but has only
// the text of end. That of err would blame the connection, which was cut on purpose.
func Ended(end, err error) error { return &endedError{end, err} }

type endedError struct{ end, err error }

func (e *endedError) Error() string   { return e.end.Error() }
func (e *endedError) Unwrap() []error { return []error{e.end, e.err} }
