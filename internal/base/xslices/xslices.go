// Package xslices has the functions on slices that the standard package slices lacks. To map the
// elements of a slice, use [convert.Slice].
package xslices

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/convert"
)

// Join formats each element, and puts a separator between the strings.
func Join[T any](all []T, separator string, format func(T) string) string {
	return strings.Join(convert.Slice(all, format), separator)
}

// Find returns the first element that matches, or the zero value.
func Find[T any](all []T, matches func(T) bool) (found T) {
	if i := slices.IndexFunc(all, matches); i >= 0 {
		found = all[i]
	}
	return found
}

// FindPointer returns the address of the first element that matches, or nil.
func FindPointer[T any](all []T, matches func(T) bool) *T {
	if i := slices.IndexFunc(all, matches); i >= 0 {
		return &all[i]
	}
	return nil
}

// AppendNew appends the elements that a slice does not contain yet.
func AppendNew[T comparable](all []T, more ...T) []T {
	for _, x := range more {
		if !slices.Contains(all, x) {
			all = append(all, x)
		}
	}
	return all
}
