package dbtest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
)

// The servers' ports are below the ports that the system gives to outgoing connections.
// Otherwise such a connection could take a server's port while the server is down. It
// could even be a client that tries to reach the server: it would then be connected to
// itself.
const (
	portMin = 20_000
	portMax = 32_000
)

// FreePort returns a port of 127.0.0.1 that nobody uses at the moment.
func FreePort(t testing.TB) int {
	t.Helper()
	port, err := freePort()
	if err != nil {
		t.Fatal(err)
	}
	return port
}

func freePort() (int, error) {
	var errs []error
	for range 20 {
		port := portMin + rand.IntN(portMax-portMin)
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err == nil {
			return port, l.Close()
		}
		errs = append(errs, err)
	}
	return 0, fmt.Errorf("find a free port: %w", errors.Join(errs...))
}
