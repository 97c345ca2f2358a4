// Package h2c lets an HTTP server accept unencrypted HTTP/2. Some proxies pass on that a caller has left only in that protocol.
package h2c

import "net/http"

const (
	streamsMax = 250
	// streamBytes is what a client may send before it has read the server's settings, so the window can't be smaller.
	streamBytes = 64 << 10
	// connectionBytes is the largest window that package http documents. It has room for 63 bodies that are not read yet.
	connectionBytes = 4<<20 - 1
)

// Accept makes a server accept HTTP/1 and unencrypted HTTP/2.
func Accept(s *http.Server) {
	s.Protocols = new(http.Protocols)
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetUnencryptedHTTP2(true)

	// By default, one body that is not read yet fills the window of its connection, and stalls all others there.
	s.HTTP2 = &http.HTTP2Config{
		MaxConcurrentStreams:          streamsMax,
		MaxReceiveBufferPerStream:     streamBytes,
		MaxReceiveBufferPerConnection: connectionBytes,
	}
}
