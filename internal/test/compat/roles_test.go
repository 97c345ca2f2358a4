//go:build compat

package compat

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// A release's client takes a denial as final and says why, even if it knows no roles.
func TestOldClientIsDeniedForGood(t *testing.T) {
	eachBaseline(t, checkRoles, func(t *testing.T, old, now *release) {
		requireFinalDenial(t, old.waltz(t), now.waltz(t))
	})
}

func requireFinalDenial(t *testing.T, old, now string) {
	dir := t.TempDir()
	run(t, now, "certs", "--dir", dir)
	as := func(name string, args ...string) []string {
		return append(args, "--tls-ca", filepath.Join(dir, "ca.pem"), "--tls-cert", filepath.Join(dir, name+".pem"), "--tls-key", filepath.Join(dir, name+".key"))
	}
	addr, policy := dbtest.FreeAddress(t), filepath.Join(dir, "policy.yaml")
	start(t, now, as("server", "dev", "--dir", t.TempDir(), "--listen", addr, "--policy", policy)...).says(t, "serving", 1)
	log := "--log=waltz://" + addr
	run(t, old, as("app", "log", "append", log, "--timeout=1h", "first")...)
	_, err := try(patient(t), old, as("reader", "log", "append", log, "--timeout=1h", "second")...)
	require.ErrorContains(t, err, "permission denied: the certificate for waltz-reader lacks the role append for partition 0")
	require.NotContains(t, err.Error(), "unknown")

	tail := start(t, old, as("reader", "log", "tail", log, "--from=0", "--timeout=1h")...)
	tail.says(t, "first", 1)
	require.NoError(t, os.WriteFile(policy, []byte("certificates: {waltz-reader: {read: 1}}"), 0o600))
	require.Eventually(t, func() bool { return !tail.Alive() }, 2*time.Minute, 10*time.Millisecond)
	require.Equal(t, 1, tail.said("lacks the role read for partition 0"))
}
