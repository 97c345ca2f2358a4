package statustest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waltz-log/waltz/internal/ops/health"
)

// Inspect checks a database once, in this process and without a log. It returns a line for each finding and risk,
// which begins with the level.
func Inspect(t testing.TB, db string) string {
	sources := func() []health.Source { return []health.Source{{DB: db}} }
	m := health.NewMonitor(health.Options{Timeout: time.Minute, Sources: sources})
	defer m.Close()
	v := m.Verdict(t.Context(), time.Minute)

	var lines strings.Builder
	for _, f := range slices.Concat(v.Findings(), v.Risks) {
		fmt.Fprintf(&lines, "%s: %s\n", f.Level, f.Text)
	}
	return lines.String()
}
