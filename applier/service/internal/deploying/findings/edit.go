package findings

import "errors"

// Edit has the values for Options.Version and Options.Fence that end a refusal. 0 means that the option stays.
type Edit struct{ Version, Fence int }

// editError is the reason of a refusal, with its edit.
type editError struct {
	error
	edit Edit
}

func (e *editError) Unwrap() error { return e.error }

// WithEdit attaches an edit to the reason of a refusal. The text stays as it is.
func WithEdit(reason error, edit Edit) error { return &editError{reason, edit} }

func editOf(reason error) Edit {
	if e, has := errors.AsType[*editError](reason); has {
		return e.edit
	}
	return Edit{}
}
