package plain

import "regexp"

var withRollup = regexp.MustCompile(`(?i)\bwith\s+rollup\b`)

// WithRollup reports whether a text seems to have MySQL's WITH ROLLUP. It is only exact enough for advice.
func WithRollup(text string) bool { return withRollup.MatchString(text) }
