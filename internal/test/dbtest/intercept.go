package dbtest

import (
	"io"
	"net"
	"net/url"
	"sync"
	"testing"
)

// Intercept starts a proxy for the server at a URL, and returns the proxy's URL. The proxy calls pass with
// each piece of data that a client sends. If pass returns false, the connection is cut instead.
// stop returns when all connections have ended.
func Intercept(t testing.TB, address string, pass func(piece []byte) bool) (proxy string, stop func()) {
	t.Helper()
	u, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if u.Scheme == "mysql" { // so that pass can read the statements
		query := u.Query()
		query.Set("ssl-mode", "DISABLED")
		u.RawQuery = query.Encode()
	}
	server := u.Host
	u.Host = listener.Addr().String()
	var relays sync.WaitGroup
	relays.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			relays.Go(func() { relay(client, server, pass) })
		}
	})
	return u.String(), func() {
		listener.Close()
		relays.Wait()
	}
}

// relay connects a client with a server, as long as pass accepts what the client sends.
func relay(client net.Conn, address string, pass func(piece []byte) bool) {
	defer client.Close()
	server, err := net.Dial("tcp", address)
	if err != nil {
		return // the client reports it
	}
	var answers sync.WaitGroup
	defer answers.Wait()
	defer server.Close()
	answers.Go(func() { _, _ = io.Copy(client, server) })
	for piece := make([]byte, 1<<16); ; {
		n, err := client.Read(piece)
		if err != nil || !pass(piece[:n]) {
			return
		}
		if _, err := server.Write(piece[:n]); err != nil {
			return
		}
	}
}
