package dbtest

import (
	"net/url"
	"testing"

	"github.com/waltz-log/waltz/internal/lab/torture/tcplink"
)

// Proxy is a link to a server that has a URL.
type Proxy struct {
	*tcplink.Link
	address url.URL
}

// NewProxy starts a proxy for the server at a URL. It ends with the test.
func NewProxy(t testing.TB, address string) *Proxy {
	t.Helper()
	u, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	l, err := tcplink.Listen("127.0.0.1:0", u.Host)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	u.Host = l.Address()
	return &Proxy{l, *u}
}

// URL returns the address that was passed to NewProxy, with the proxy's host and port.
func (p *Proxy) URL() string { return p.address.String() }

// Refuse closes all connections, and new ones at once, until Accept is called.
func (p *Proxy) Refuse() {
	p.Set(tcplink.Trouble{Refuse: true})
	p.Cut()
}

// Accept ends what Refuse has begun.
func (p *Proxy) Accept() { p.Set(tcplink.Trouble{}) }
