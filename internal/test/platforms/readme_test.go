//go:build platforms

package platforms

import (
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

// readmeFolder returns a new folder with the README's sink file.
func readmeFolder(t *testing.T) string {
	readme, err := os.ReadFile("../../../README.md")
	require.NoError(t, err)
	found := regexp.MustCompile(`(?s)cat > customers.yaml <<'END'\n(.*?\n)END\n`).FindSubmatch(readme)
	require.NotNil(t, found, "the README has no sink file")
	return folder(t, "customers.yaml", string(found[1]))
}

// followReadme runs the README's service and its sink in a folder. It kills both, and starts them again.
// log is the address at which the sink finds the log, and serviceArgs start the service.
func followReadme(t *testing.T, p platform, dir, log string, serviceArgs ...string) {
	const report = "/v1/reports/customers/best"
	start := func() (seats, sink server) {
		seats = p.serve(t, dir, "/readyz", "seats", append(serviceArgs, "--listen")...)
		sink = p.serve(t, dir, report, "waltz", "sink", "run", "customers.yaml", "--log", log, "--http-listen")
		return seats, sink
	}

	seats, sink := start()
	require.JSONEq(t, `{"partition":0,"id":0}`, seats.post(t, "/bookings", "", `{"Seat":"A1","Customer":17}`))
	require.Contains(t, sink.await(t, report+"?after=0:0"), `"rows":[{"customer":17,"seats":1}]`)
	require.True(t, seats.Kill())
	require.True(t, sink.Kill())

	seats, sink = start()
	_, err := seats.call(t.Context(), "POST", "/bookings", "", `{"Seat":"A1","Customer":18}`)
	require.ErrorContains(t, err, "exists already")
	require.JSONEq(t, `{"partition":0,"id":1}`, seats.post(t, "/bookings", "", `{"Seat":"A2","Customer":17}`))
	require.Contains(t, sink.await(t, report+"?after=0:1"), `"rows":[{"customer":17,"seats":2}]`)
}
