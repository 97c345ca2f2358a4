package dbtest

import (
	"testing"

	"github.com/waltz-log/waltz/internal/lab/process"
)

// FreePort returns a port of 127.0.0.1 that nobody uses at the moment.
func FreePort(t testing.TB) int {
	t.Helper()
	ports, err := process.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	return ports[0]
}

// FreeAddress returns host:port for a free port.
func FreeAddress(t testing.TB) string {
	t.Helper()
	return process.Address(FreePort(t))
}
