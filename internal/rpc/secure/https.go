package secure

import (
	"cmp"
	"crypto/tls"
	"log/slog"
)

// LoadHTTPS is like [Load], but f.CA may be empty. Then no client is asked for a certificate.
func LoadHTTPS(f Files, log *slog.Logger) (*Identity, error) {
	anonymous := f.CA == ""
	f.CA = cmp.Or(f.CA, f.Cert) // only so that there are three files
	i, err := Load(f, log)
	if i != nil {
		i.anonymous = anonymous
	}
	return i, err
}

// HTTPSConfig returns the settings of an HTTP server. A client may leave out its certificate,
// since it may have a token. If allow has names, a certificate must have one of them.
func (i *Identity) HTTPSConfig(allow ...string) *tls.Config {
	m := &mutual{id: i, allow: allow}
	return &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		c := i.current().config()
		c.NextProtos, c.ClientAuth = []string{"h2", "http/1.1"}, tls.VerifyClientCertIfGiven
		if i.anonymous {
			c.ClientAuth = tls.NoClientCert
		}
		c.VerifyConnection = func(s tls.ConnectionState) error {
			if len(s.PeerCertificates) == 0 {
				return nil
			}
			return m.checkCaller(s)
		}
		return c, nil
	}}
}
