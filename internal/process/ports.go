package process

import (
	"fmt"
	"math/rand/v2"
	"net"
)

// The ports are below those that the system gives to outgoing connections. Otherwise such a
// connection could take a process's port while the process is down. It could even be a client of
// the process, which would then be connected to itself.
const (
	portMin = 12_000
	portMax = 32_000
)

// FreePorts returns different ports of 127.0.0.1 that nobody uses at the moment.
func FreePorts(n int) (ports []int, err error) {
	for tries := 0; len(ports) < n; tries++ {
		port := portMin + rand.IntN(portMax-portMin)
		l, err := net.Listen("tcp", Address(port))
		if err != nil && tries > 100*n {
			return nil, fmt.Errorf("find a free port: %w", err)
		}
		if err == nil {
			defer l.Close() // all stay open until the last one is found, so that they differ
			ports = append(ports, port)
		}
	}
	return ports, nil
}

// Address returns host:port for a port of 127.0.0.1.
func Address(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }
