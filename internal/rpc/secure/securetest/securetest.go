// Package securetest makes certificates for tests: an authority, and what it issues.
package securetest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/rpc/secure"
)

// Authority issues certificates. Use New to make one.
type Authority struct {
	File string // has its certificate

	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// New returns an authority with a name.
func New(t testing.TB, name string) *Authority {
	t.Helper()
	a := &Authority{File: filepath.Join(t.TempDir(), "ca.pem")}
	template := x509.Certificate{
		Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
		NotBefore: time.Now().Add(-24 * time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
	}
	a.cert, a.key = issue(t, &template, nil, nil)
	write(t, a.File, "CERTIFICATE", a.cert.Raw)
	return a
}

// Issue makes a certificate with names of hosts, and 127.0.0.1. It is valid for an hour.
func (a *Authority) Issue(t testing.TB, names ...string) secure.Files {
	t.Helper()
	return a.IssueUntil(t, time.Now().Add(time.Hour), names...)
}

// IssueUntil is Issue with an end, which may have passed.
func (a *Authority) IssueUntil(t testing.TB, end time.Time, names ...string) secure.Files {
	t.Helper()
	f := secure.Files{CA: a.File, Cert: filepath.Join(t.TempDir(), "cert.pem")}
	f.Key = filepath.Join(filepath.Dir(f.Cert), "key.pem")
	a.write(t, f, x509.Certificate{
		NotBefore: end.Add(-2 * time.Hour), NotAfter: end, DNSNames: names, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	})
	return f
}

// IssueWithout is Issue without 127.0.0.1, so nobody can be reached there with it.
func (a *Authority) IssueWithout(t testing.TB, names ...string) secure.Files {
	t.Helper()
	f := a.Issue(t)
	a.write(t, f, x509.Certificate{NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), DNSNames: names})
	return f
}

func (a *Authority) write(t testing.TB, f secure.Files, template x509.Certificate) {
	t.Helper()
	cert, key := issue(t, &template, a.cert, a.key)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(t, err)
	write(t, f.Cert, "CERTIFICATE", cert.Raw)
	write(t, f.Key, "PRIVATE KEY", der)
}

// issue signs a certificate with the parent's key, or with its own if there is no parent.
func issue(t testing.TB, template, parent *x509.Certificate, signer *ecdsa.PrivateKey) (*x509.Certificate, *ecdsa.PrivateKey) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	if parent == nil {
		parent, signer = template, key
	}
	template.SerialNumber, err = rand.Int(rand.Reader, big.NewInt(1<<62))
	require.NoError(t, err)
	der, err := x509.CreateCertificate(rand.Reader, template, parent, &key.PublicKey, signer)
	require.NoError(t, err)
	cert, err := x509.ParseCertificate(der)
	require.NoError(t, err)
	return cert, key
}

func write(t testing.TB, file, kind string, der []byte) {
	t.Helper()
	require.NoError(t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
}

// Copy writes the contents of a file to another one, as a renewal does.
func Copy(t testing.TB, from, to string) {
	t.Helper()
	text, err := os.ReadFile(from)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(to, text, 0o600))
}
