// Package xslices has the functions on slices that the standard package slices lacks.
package xslices

import (
	"slices"
	"strings"
)

// Map returns the result of to for each element. It never returns nil, so the JSON of an empty result is [].
func Map[From, To any](all []From, to func(From) To) []To {
	out := make([]To, len(all))
	for i, one := range all {
		out[i] = to(one)
	}
	return out
}

// Integers converts each element to another integer type. It returns nil for an empty slice.
func Integers[To, From ~int | ~int32 | ~int64](all []From) (out []To) {
	for _, n := range all {
		out = append(out, To(n))
	}
	return out
}

// Join formats each element, and puts a separator between the strings.
func Join[T any](all []T, separator string, format func(T) string) string {
	return strings.Join(Map(all, format), separator)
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
