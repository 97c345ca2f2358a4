package secure

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// Credentials returns the gRPC credentials of a process, with which it both listens and
// connects. If allow has names, only clients whose certificate has one of these names may
// connect. A nil Identity returns credentials without TLS.
func (i *Identity) Credentials(allow ...string) credentials.TransportCredentials {
	if i == nil {
		return plain{insecure.NewCredentials()}
	}
	return &mutual{TransportCredentials: credentials.NewTLS(&tls.Config{MinVersion: tls.VersionTLS13}), id: i, allow: allow}
}

// mutual makes connections with TLS. What it embeds only describes them.
type mutual struct {
	credentials.TransportCredentials
	id    *Identity
	allow []string
}

// Clone implements credentials.TransportCredentials. Nothing in m changes.
func (m *mutual) Clone() credentials.TransportCredentials { return m }

// ClientHandshake implements credentials.TransportCredentials.
func (m *mutual) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	p := m.id.current()
	conn, info, err := credentials.NewTLS(p.config()).ClientHandshake(ctx, authority, raw)
	if _, is := errors.AsType[tls.RecordHeaderError](err); is {
		return nil, nil, errorf(speaksNot)
	}
	if err != nil {
		return nil, nil, explain(err, "server", m.id.files.CA)
	}
	return &firstRead{Conn: conn, look: func(_ []byte, err error) error {
		if refused, is := errors.AsType[*net.OpError](err); is && refused.Op == "remote error" {
			return errorf("the server refuses tls-cert %s, which is for %s: %s; the server's log says more",
				m.id.files.Cert, namesOf(p.own.Leaf), strings.TrimPrefix(refused.Err.Error(), "tls: "))
		}
		return err
	}}, info, nil
}

// ServerHandshake implements credentials.TransportCredentials. gRPC calls it on a goroutine of
// the connection, with a deadline.
func (m *mutual) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	config := m.id.current().config()
	config.VerifyConnection = m.checkCaller
	conn := tls.Server(raw, config)
	err := conn.Handshake()
	if err == nil {
		return conn, credentials.TLSInfo{State: conn.ConnectionState(), CommonAuthInfo: credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity}}, nil
	}
	if notTLS, is := errors.AsType[tls.RecordHeaderError](err); is && notTLS.Conn != nil {
		_, _ = raw.Write(alert)
		err = errorf("the client does not use TLS: give it tls-ca, tls-cert and tls-key")
	}
	err = explain(err, "client", m.id.files.CA)
	if _, is := errors.AsType[*Error](err); is { // else it has just gone away
		m.id.logRefused(raw.RemoteAddr(), err)
		linger(raw)
	}
	return nil, nil, errors.Join(err, raw.Close())
}

// checkCaller refuses clients that are not allowed.
func (m *mutual) checkCaller(s tls.ConnectionState) error {
	c := s.PeerCertificates[0]
	if len(m.allow) == 0 || slices.ContainsFunc(m.allow, func(name string) bool { return proves(c, name) }) {
		return nil
	}
	return errorf("the client's certificate is for %s; only %s may connect", namesOf(c), strings.Join(m.allow, ", "))
}

// proves reports whether a certificate has a name. That of a host may be a pattern in it.
func proves(c *x509.Certificate, name string) bool {
	return slices.Contains(names(c), name) || c.VerifyHostname(name) == nil
}

// alert is what TLS says to a client whose first bytes are not TLS: a fatal alert,
// protocol_version. A client of ours understands it without TLS.
var alert = []byte{alertRecord, 3, 3, 0, 2, 2, 70}

const (
	alertRecord = 21
	lingerMax   = time.Second
)

// linger waits until the client has read why it is refused, and has closed the connection.
// If the server closed it first, with bytes of the client unread, the client's system could
// drop the reason.
func linger(raw net.Conn) {
	if half, is := raw.(interface{ CloseWrite() error }); is && half.CloseWrite() == nil {
		_ = raw.SetReadDeadline(time.Now().Add(lingerMax))
		_, _ = io.Copy(io.Discard, raw)
	}
}

// plain makes connections without TLS. It differs from gRPC's own in one thing: the client
// notices that the server wants TLS.
type plain struct {
	credentials.TransportCredentials
}

// Clone implements credentials.TransportCredentials.
func (p plain) Clone() credentials.TransportCredentials { return p }

// ClientHandshake implements credentials.TransportCredentials.
func (p plain) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := p.TransportCredentials.ClientHandshake(ctx, authority, raw)
	if err != nil {
		return nil, nil, err
	}
	return &firstRead{Conn: conn, look: func(b []byte, err error) error {
		if len(b) > 0 && b[0] == alertRecord { // no frame of HTTP/2 is as long as this would say
			return errorf(wantsTLS)
		}
		return err
	}}, info, nil
}

// firstRead is a connection whose first read is looked at. Only one goroutine may read.
type firstRead struct {
	net.Conn
	look func(b []byte, err error) error // nil after the first read
}

func (c *firstRead) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.look != nil {
		err = c.look(b[:n], err)
		c.look = nil
	}
	return n, err
}
