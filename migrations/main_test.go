package migrations_test

import (
	"os"
	"testing"

	"github.com/waltz-log/waltz/internal/test/dbtest"
)

var servers dbtest.Servers

// The tests also start this binary as an instance, several times, and kill it.
func TestMain(m *testing.M) {
	if os.Getenv(childURL) != "" {
		os.Exit(child())
	}
	os.Exit(servers.Run(m))
}
