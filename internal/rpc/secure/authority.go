package secure

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"time"
)

// PEM is a certificate and its private key, as their files have them.
type PEM struct{ Cert, Key []byte }

// Authority issues certificates for a trial. Use [NewAuthority] to make one.
type Authority struct {
	PEM
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// clockSlack is how long before now a new certificate is valid, for machines whose clock is behind.
const clockSlack = time.Hour

// NewAuthority returns a new authority. It and its certificates expire at the same time.
func NewAuthority(name string, expires time.Time) (*Authority, error) {
	return new(Authority).sign(&x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-clockSlack), NotAfter: expires,
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	})
}

// Issue returns a certificate with a name. With hosts, which are names or IP addresses, a process
// can also listen with it there.
func (a *Authority) Issue(name string, hosts ...string) (PEM, error) {
	c := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: a.cert.NotBefore, NotAfter: a.cert.NotAfter, DNSNames: []string{name},
		BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	if len(hosts) > 0 {
		c.ExtKeyUsage = append(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			c.IPAddresses = append(c.IPAddresses, ip)
		} else {
			c.DNSNames = append(c.DNSNames, host)
		}
	}
	issued, err := a.sign(c)
	if err != nil {
		return PEM{}, err
	}
	return issued.PEM, nil
}

// sign makes a key and its certificate. The zero Authority lets the new key sign.
func (a *Authority) sign(template *x509.Certificate) (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	parent, signer := a.cert, a.key
	if parent == nil {
		parent, signer = template, key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, &key.PublicKey, signer)
	if err != nil {
		return nil, err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	cert, err := x509.ParseCertificate(der)
	return &Authority{cert: cert, key: key, PEM: PEM{
		Cert: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		Key:  pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}),
	}}, err
}
