// Package plural writes numbers with their nouns.
package plural

import "fmt"

// Count returns a number with its noun, such as "1 partition" or "2 partitions".
func Count[N int | int64](n N, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}

// People returns "1 person", "2 people" and so on.
func People(n int) string {
	if n == 1 {
		return "1 person"
	}
	return fmt.Sprintf("%d people", n)
}
