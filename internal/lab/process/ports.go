package process

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"time"
)

// The ports are below those that the system gives to outgoing connections. Otherwise such a
// connection could take a process's port while the process is down. It could even be a client of
// the process, which would then be connected to itself.
const (
	portMin = 12_000
	portMax = 32_000
)

// reservedFor is how long FreePorts does not return a port again.
const reservedFor = 10 * time.Minute

// FreePorts returns different TCP ports of 127.0.0.1 that nobody uses at the moment. For some
// minutes, or until this process ends, no other call returns them, not even in another process.
func FreePorts(n int) (ports []int, err error) {
	for tries := 0; len(ports) < n; tries++ {
		port := portMin + rand.IntN(portMax-portMin)
		err := reserve(port)
		if err != nil && tries > 100*n {
			return nil, fmt.Errorf("find a free port: %w", err)
		}
		if err == nil {
			ports = append(ports, port)
		}
	}
	return ports, nil
}

// reserve returns an error if a TCP port is in use or reserved. A reservation is the UDP port with
// the same number, so it does not keep the caller from listening.
func reserve(port int) error {
	reservation, err := net.ListenPacket("udp", Address(port))
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", Address(port))
	if err != nil {
		return errors.Join(err, reservation.Close())
	}
	time.AfterFunc(reservedFor, func() { _ = reservation.Close() })
	return l.Close()
}

// Address returns host:port for a port of 127.0.0.1.
func Address(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }
