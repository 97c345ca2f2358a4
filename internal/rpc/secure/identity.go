package secure

import (
	"crypto/tls"
	"log/slog"
	"net"
	"sync"
	"time"
)

// Identity is what a process needs for mutual TLS. It follows changes of its files. Use Load
// to make one. A nil Identity means no TLS. All methods may be called concurrently.
type Identity struct {
	files     Files
	anonymous bool // no authority is named, so clients are not asked for a certificate
	log       *slog.Logger

	mu   sync.Mutex // guards the rest
	seen contents   // of the files, when they could last be used
	pair *pair      // what seen says
	told string     // the last trouble with the files that was logged

	refused   string    // why a client was refused, when that was last logged
	refusedAt time.Time // when that was
}

// Load reads the files. It returns nil if none are named, and an error if they can't be used.
// The logger gets a line when the files change, and when a change can't be used.
func Load(f Files, log *slog.Logger) (*Identity, error) {
	if f == (Files{}) {
		return nil, nil
	}
	if err := f.Check(); err != nil {
		return nil, err
	}
	c, err := f.read()
	if err != nil {
		return nil, err
	}
	p, err := f.parse(c, time.Now())
	if err != nil {
		return nil, err
	}
	return &Identity{files: f, log: log, seen: c, pair: p}, nil
}

// current returns what the files say now. If they can't be used, it returns what they said
// before.
func (i *Identity) current() *pair {
	c, err := i.files.read()
	i.mu.Lock()
	defer i.mu.Unlock()
	if err == nil && c.equal(i.seen) {
		i.told = ""
		return i.pair
	}
	var p *pair
	if err == nil {
		p, err = i.files.parse(c, time.Now())
	}
	switch {
	case err == nil:
		i.seen, i.pair, i.told = c, p, ""
		i.log.Info("certificate was renewed", "file", i.files.Cert, "expires", p.own.Leaf.NotAfter)
	case err.Error() != i.told:
		i.told = err.Error()
		i.log.Warn("certificate files have changed and can't be used, going on with what they were", "error", err)
	}
	return i.pair
}

// Expires returns when the process's certificate expires. It reads the files again.
func (i *Identity) Expires() time.Time { return i.current().own.Leaf.NotAfter }

// refusedEvery is how often the same refusal is logged. A client that is refused tries again
// about once a second.
const refusedEvery = time.Minute

// logRefused logs why a client was refused, unless that was the last thing it logged.
func (i *Identity) logRefused(client net.Addr, why error) {
	i.mu.Lock()
	again := why.Error() == i.refused && time.Since(i.refusedAt) < refusedEvery
	if !again {
		i.refused, i.refusedAt = why.Error(), time.Now()
	}
	i.mu.Unlock()
	if !again {
		i.log.Warn("client was refused", "client", client, "error", why)
	}
}

// ClientConfig returns the settings for one connection to a server of another kind, such as
// ZooKeeper, which may know no TLS 1.3. For a nil Identity, they have no certificate, and the
// authorities of the system count.
func (i *Identity) ClientConfig() *tls.Config {
	c := &tls.Config{}
	if i != nil {
		c = i.current().config()
		c.NextProtos = nil
	}
	c.MinVersion = tls.VersionTLS12
	return c
}

// config returns the settings for one handshake.
func (p *pair) config() *tls.Config {
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		Certificates: []tls.Certificate{p.own},
		RootCAs:      p.roots,
		ClientCAs:    p.roots,
		ClientAuth:   tls.RequireAndVerifyClientCert,
		NextProtos:   []string{"h2"},
		// By default, a client shows no certificate if the server knows another authority. Then
		// nobody could say which one.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &p.own, nil },
		// A session that is taken up again would skip the check of the certificate.
		SessionTicketsDisabled: true,
		// Small records help pages that are shown while they load. Here they only cost time.
		DynamicRecordSizingDisabled: true,
	}
}
