package secure

import (
	"errors"
	"net"
)

// ErrOpen means that a listener without TLS is not limited to this machine.
var ErrOpen = errors.New("other machines could reach this address, and nobody is asked for credentials")

// CheckListen returns [ErrOpen] unless a listener has TLS, or a loopback address. It leaves a malformed address to
// the listener.
func (f Files) CheckListen(address string) error {
	host, _, malformed := net.SplitHostPort(address)
	if malformed == nil && f == (Files{}) && host != "localhost" && !net.ParseIP(host).IsLoopback() {
		return ErrOpen
	}
	return nil
}
