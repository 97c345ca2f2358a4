// Package convert has the conversions of slices and conditions that Go lacks.
package convert

// Slice returns the result of to for each element. It never returns nil, so the JSON of an empty result is [].
func Slice[From, To any](all []From, to func(From) To) []To {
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

// OneIf returns a condition as the value of a gauge: 1 or 0.
func OneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
