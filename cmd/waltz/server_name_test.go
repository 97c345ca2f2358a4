package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/metadata"
)

func TestServerGetsANameThatFits(t *testing.T) {
	t.Parallel()
	require.Equal(t, "10.0.0.1-7171", nameOfAddress("10.0.0.1:7171"))
	pod := "waltz-server-0.waltz-server-headless.production.svc.cluster.local"
	names := map[string]bool{}
	for _, address := range []string{pod + ":7171", pod + ":7172", "[fe80::1%eth0]:7171", "[::1]:7171", strings.Repeat("a", 60) + ":7171"} {
		require.NoError(t, checkListen(address))
		require.NoError(t, metadata.Server{Name: nameOfAddress(address), Address: address}.Check())
		require.False(t, names[nameOfAddress(address)], address)
		names[nameOfAddress(address)] = true
	}
}
