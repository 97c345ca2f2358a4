package mysql

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strings"

	driver "github.com/go-sql-driver/mysql"
)

// The values of ssl-mode, as in the mysql client.
const (
	sslDisabled  = "DISABLED"
	sslPreferred = "PREFERRED"
	sslRequired  = "REQUIRED"
	sslCA        = "VERIFY_CA"
	sslIdentity  = "VERIFY_IDENTITY"
)

// sslModes has the mode that each value of a parameter means. Names and values are as plainName
// returns them. Providers print the parameter of the client that they expect.
var sslModes = map[string]map[string]string{
	"sslmode": {
		"disabled": sslDisabled, "preferred": sslPreferred, "required": sslRequired, "verifyca": sslCA, "verifyidentity": sslIdentity,
		"disable": sslDisabled, "prefer": sslPreferred, "require": sslRequired, "verifyfull": sslIdentity,
	},
	"sslaccept": {"strict": sslIdentity, "acceptinvalidcerts": sslRequired},
	"ssl": {
		"true": sslIdentity, "false": sslDisabled, `{"rejectunauthorized":true}`: sslIdentity, `{"rejectunauthorized":false}`: sslRequired,
	},
}

// plainName returns a name without what differs between ssl-mode, ssl_mode and sslMode.
func plainName(name string) string {
	return strings.NewReplacer("-", "", "_", "", " ", "").Replace(strings.ToLower(name))
}

// ssl is what an address says about TLS, other than with the driver's parameter tls.
type ssl struct {
	mode          string
	ca, cert, key string // paths of PEM files
}

// set reads a parameter, and reports whether it is about TLS.
func (s *ssl) set(name, value string) (is bool, err error) {
	if path := map[string]*string{"sslca": &s.ca, "sslcert": &s.cert, "sslkey": &s.key}[plainName(name)]; path != nil {
		*path = value
		return true, nil
	}
	modes, is := sslModes[plainName(name)]
	switch mode := modes[plainName(value)]; {
	case !is:
	case mode == "":
		err = fmt.Errorf("%s has an unknown value: write ssl-mode= with DISABLED, PREFERRED, REQUIRED, VERIFY_CA or VERIFY_IDENTITY", name)
	case s.mode != "" && s.mode != mode:
		err = fmt.Errorf("%s means ssl-mode=%s, but another parameter means %s: leave out one of them", name, mode, s.mode)
	default:
		s.mode = mode
	}
	return is, err
}

// apply sets how the driver uses TLS with a host. As with the mysql client, a socket needs none by default.
func (s *ssl) apply(c *driver.Config, host string, isSocket bool) (err error) {
	if *s == (ssl{}) {
		if c.TLSConfig != "" || isSocket {
			return nil
		}
		s.mode = sslPreferred
	}
	mode := s.mode
	if c.TLSConfig != "" {
		mode = map[string]string{"true": sslIdentity, "false": sslDisabled, "skip-verify": sslRequired, "preferred": sslPreferred}[c.TLSConfig]
		if mode == "" || s.mode != "" && s.mode != mode {
			return fmt.Errorf("tls=%s conflicts with the other parameters of TLS: leave it out", c.TLSConfig)
		}
	}
	if mode = cmp.Or(mode, sslIdentity); mode == sslDisabled {
		return nil
	}
	c.TLS = &tls.Config{ServerName: host, InsecureSkipVerify: mode != sslIdentity}
	if c.TLS.Certificates, err = s.certificates(); err != nil {
		return err
	}
	if c.TLS.RootCAs, err = s.authorities(); err != nil {
		return err
	}
	if mode == sslCA || mode != sslIdentity && s.ca != "" { // whoever names a CA wants it checked
		c.TLS.VerifyConnection = signedBy(c.TLS.RootCAs)
	}
	c.AllowFallbackToPlaintext = mode == sslPreferred
	return nil
}

func (s *ssl) certificates() ([]tls.Certificate, error) {
	if s.cert == "" && s.key == "" {
		return nil, nil
	}
	if s.cert == "" || s.key == "" {
		return nil, errors.New("a client certificate needs both ssl-cert and ssl-key; the certificate of the server's CA goes into ssl-ca")
	}
	pair, err := tls.LoadX509KeyPair(s.cert, s.key)
	if err != nil {
		return nil, fmt.Errorf("ssl-cert and ssl-key: %w", withoutPath(err))
	}
	return []tls.Certificate{pair}, nil
}

// authorities returns nil for those of the system.
func (s *ssl) authorities() (pool *x509.CertPool, err error) {
	if s.ca == "" {
		return pool, nil
	}
	text, err := os.ReadFile(s.ca)
	if err != nil {
		return nil, fmt.Errorf("ssl-ca: %w: want the path of a PEM file", withoutPath(err))
	}
	if pool = x509.NewCertPool(); !pool.AppendCertsFromPEM(text) {
		return nil, errors.New("ssl-ca: the file has no certificate in PEM form")
	}
	return pool, nil
}

// withoutPath removes the path from an error. Somebody may have written the key itself in its place.
func withoutPath(err error) error {
	if e, is := errors.AsType[*os.PathError](err); is {
		return e.Err
	}
	return err
}

// signedBy returns a check of the server's certificate that accepts any host name.
func signedBy(roots *x509.CertPool) func(tls.ConnectionState) error {
	return func(state tls.ConnectionState) error {
		o := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
		for _, c := range state.PeerCertificates[1:] {
			o.Intermediates.AddCert(c)
		}
		_, err := state.PeerCertificates[0].Verify(o)
		return err
	}
}
