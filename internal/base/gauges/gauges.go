// Package gauges computes the values of metrics.
package gauges

// OneIf returns a condition as the value of a gauge: 1 or 0.
func OneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
