package waltz

import (
	"context"
	"net"
	"net/url"
)

// Scheme opens addresses that [Dial] does not know itself, as a driver does for
// database/sql. [Options.Schemes] passes it to Dial. For example, embedded.Scheme opens
// file:// addresses and zk.Scheme opens zk:// addresses.
type Scheme struct {
	// Name is the part of the address before "://", in lower case.
	Name string
	// Open finds or starts the log at an address. Dial calls it once. ctx ends only
	// this call, not the transport. The slashes after the scheme may be missing (see
	// OmitHost and Opaque of [url.URL]). Open returns an error that wraps
	// [ErrAddress] if the address is malformed.
	Open func(ctx context.Context, u *url.URL) (Transport, error)
	// OwnTLS says that the transport's Dial secures its connections. Open then gets the address with its
	// parameters tls-ca, tls-cert and tls-key, and [Options.TLS] and [Options.Credentials] don't apply.
	OwnTLS bool
}

// Transport tells the client how to reach the servers of a log.
type Transport struct {
	// Addresses are the servers that the client asks first. Each of them must know
	// all others. They may be missing if there is a Find function.
	Addresses []string
	// Find returns the servers that are running now. The client calls it when none of
	// the servers that it knows answers, and again after a while if that does not
	// help. So a log can move to other servers while the client runs. It may be nil.
	Find func(ctx context.Context) ([]string, error)
	// LogID returns the [Client.LogID] of the log that the address names, as far as Find has
	// found out, and otherwise "". The client uses only servers of that log: a server of another one
	// may have got the address of one that has died. It is called concurrently. It may be nil.
	LogID func() string
	// Dial connects to a server: one of Addresses, or one that a server has named. It
	// is called concurrently. If it is nil, the client uses TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Close releases what Open has taken. The client calls it once, after it has
	// closed its last connection. It may be nil.
	Close func() error
	// Supervised says that the transport soon closes its connections to a server that is dead or frozen. An idle
	// client then does not keep asking who the owners are, and it always asks the first server first.
	Supervised bool
	// Extension is anything else that the scheme offers to packages that know it.
	Extension any
}

// Extension returns [Transport.Extension].
func (c *Client) Extension() any { return c.transport.Extension }
