// Package gotype compares the Go types that the deploy metadata of a service records for its kinds and fields, such
// as int32 or map[string][]float64. The service's package shape derives these names.
package gotype

import (
	"strconv"
	"strings"
)

// Reads reports whether a Go type certainly reads, without loss, all that another one has read.
func Reads(reader, earlier string) bool {
	if reader == earlier || reader == "any" {
		return true
	}
	container, element, isContainer := strings.Cut(reader, "]")
	if earlierContainer, earlierElement, was := strings.Cut(earlier, "]"); isContainer && was {
		fromArray := container == "[" && earlierContainer[0] == '['
		return (container == earlierContainer || fromArray) && Reads(element, earlierElement)
	}
	family, bits := number(reader)
	earlierFamily, earlierBits := number(earlier)
	switch {
	case bits == 0 || earlierBits == 0:
		return false
	case family == earlierFamily:
		return bits > earlierBits
	}
	// A signed integer or a float holds all integers that have half its bits.
	return family != "uint" && earlierFamily != "float" && bits > earlierBits
}

// number splits a Go type such as int32. For other types than numbers, bits is 0.
func number(goType string) (family string, bits int) {
	for _, family := range []string{"int", "uint", "float"} {
		if size, has := strings.CutPrefix(goType, family); has {
			bits, _ := strconv.Atoi(size) // 0 for a name such as internal.Money
			return family, bits
		}
	}
	return "", 0
}

// JSONDiffers reports whether two JSON types of a field, such as "list of number", can't read each other's JSON.
func JSONDiffers(a, b string) bool {
	either := func(a, b string) bool {
		known, open := strings.CutSuffix(a, "any")
		return open && strings.HasPrefix(b, known)
	}
	return a != b && !either(a, b) && !either(b, a)
}
