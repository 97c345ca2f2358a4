package compat

import (
	"os"
	"testing"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

var (
	servers  dbtest.Servers
	programs testrun.Programs
)

func TestMain(m *testing.M) {
	// The programs inherit the environment, and no test may act on a developer's own log or database.
	for _, variable := range []string{"WALTZ_LOG", "WALTZ_DB", "WALTZ_KEYS_DB", "WALTZ_POSTGRES"} {
		_ = os.Unsetenv(variable)
	}

	code := servers.Run(m)
	programs.Remove()
	os.Exit(code)
}
