package network

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/binary"
	"net"
)

// After the TLS handshake, the client sends the ID of the relayed connection that it wants to move, or
// newConnection. The server agrees by sending it back.
const newConnection uint64 = 0

// makeKey makes this process's key, and returns its public half.
func (n *Network) makeKey() ([]byte, error) {
	public, private, _ := ed25519.GenerateKey(nil) // the system's random numbers never fail
	template := &x509.Certificate{Subject: pkix.Name{CommonName: n.self.Name}}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	n.key = tls.Certificate{Certificate: [][]byte{certificate}, PrivateKey: private}
	return public, err
}

// handshake accepts a peer whose key is announced under its name, and returns that name. side is tls.Client or
// tls.Server. Strangers cause no statement, so a new process is refused until the next poll.
func (n *Network) handshake(ctx context.Context, raw net.Conn, side func(net.Conn, *tls.Config) *tls.Conn) (*heartbeatConn, string, error) {
	var other Contact
	conn := side(raw, &tls.Config{
		Certificates: []tls.Certificate{n.key}, MinVersion: tls.VersionTLS13, ClientAuth: tls.RequireAnyClientCert, SessionTicketsDisabled: true,
		InsecureSkipVerify: true, // there is no authority: VerifyConnection decides
		VerifyConnection: func(s tls.ConnectionState) error {
			other = n.contact(s.PeerCertificates[0].Subject.CommonName)
			if key, is := s.PeerCertificates[0].PublicKey.(ed25519.PublicKey); !is || !bytes.Equal(key, other.Key) {
				return errOtherProcess
			}
			return nil
		},
	})
	if err := conn.HandshakeContext(ctx); err != nil {
		raw.Close()
		return nil, "", err
	}
	return n.withHeartbeats(other.lease, directConn{Conn: conn, raw: raw}), other.Name, nil
}

// admitByKey serves a connection, or closes it. The client reports a refusal.
func (n *Network) admitByKey(ctx context.Context, raw net.Conn) {
	ctx, cancel := context.WithTimeout(ctx, silenceMax)
	defer cancel()
	conn, client, err := n.handshake(ctx, raw, tls.Server)
	if err != nil {
		return
	}

	var id uint64
	if binary.Read(conn, binary.BigEndian, &id) != nil || id != newConnection && !n.relay.Expect(client, id, conn) {
		_ = conn.Close()
		return
	}
	if binary.Write(conn, binary.BigEndian, id) != nil || id == newConnection && !n.offer(conn) {
		_ = conn.Close()
	}
}

// dialByKey connects to a server that has announced a key and an address.
func (n *Network) dialByKey(ctx context.Context, name string, id uint64) (*heartbeatConn, error) {
	hostPort := n.contact(name).Address
	if hostPort == "" {
		return nil, ErrOnlyRelay
	}

	ctx, cancel := context.WithTimeout(ctx, silenceMax)
	defer cancel()
	raw, err := n.dialTCP(ctx, hostPort)
	if err != nil {
		return nil, err
	}
	conn, server, err := n.handshake(ctx, raw, tls.Client)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, conn.end)()

	err = errOtherProcess
	if server == name {
		err = binary.Write(conn, binary.BigEndian, id)
	}
	if err == nil {
		err = binary.Read(conn, binary.BigEndian, &id)
	}
	if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}
