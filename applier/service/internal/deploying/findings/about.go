package findings

import (
	"errors"
	"slices"
)

// aboutError is the reason of a refusal, with the part that it is about.
type aboutError struct {
	error
	part Part
	name string
}

func (e *aboutError) Unwrap() error { return e.error }

// About marks an error as a refusal, for code that has no [List]. The text stays as it is, and nil stays nil.
func About(part Part, name string, reason error) error {
	if reason == nil {
		return nil
	}
	return &aboutError{reason, part, name}
}

// Split divides the result of errors.Join into the refusals that [About] has marked, and all other errors.
func Split(err error) (refusals []Finding, rest error) {
	about, has := errors.AsType[*aboutError](err)
	if !has {
		return nil, err
	}
	joined, is := err.(interface{ Unwrap() []error })
	if !is {
		return []Finding{{Level: Refusal, Part: about.part, Name: about.name, Text: err.Error(), Edit: editOf(err), err: err}}, nil
	}
	for _, one := range joined.Unwrap() {
		more, other := Split(one)
		refusals = append(refusals, more...)
		rest = errors.Join(rest, other)
	}
	return refusals, rest
}

// Collect records the refusals in an error, each text once, and returns the other errors. See [Split].
func (l *List) Collect(err error) error {
	refusals, rest := Split(err)
	for _, r := range refusals {
		if !slices.ContainsFunc(l.All, func(f Finding) bool { return f.Text == r.Text }) {
			l.All = append(l.All, r)
		}
	}
	return rest
}
