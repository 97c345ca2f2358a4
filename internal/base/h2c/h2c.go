// Package h2c lets an HTTP server accept unencrypted HTTP/2. Some proxies pass on that a caller has left only in that protocol.
package h2c

import "net/http"

// Protocols returns HTTP/1 and unencrypted HTTP/2, for [http.Server.Protocols].
func Protocols() *http.Protocols {
	var p http.Protocols
	p.SetHTTP1(true)
	p.SetUnencryptedHTTP2(true)
	return &p
}
