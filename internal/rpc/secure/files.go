package secure

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"
)

// Files names the files of mutual TLS, all in PEM format. They are read again for each new
// connection, so they can be replaced at any time. The zero value means no TLS.
type Files struct {
	// CA has the certificates of the authorities that the other side's certificate may come
	// from. While an authority is being replaced, it has the old and the new one.
	CA string
	// Cert has this process's own certificate, followed by intermediate ones if there are any.
	Cert string
	// Key has the private key of Cert.
	Key string
}

// Names are the names of the three files, as flags, keys and parameters of addresses.
var Names = []string{"tls-ca", "tls-cert", "tls-key"}

// list returns the files in the order of Names.
func (f *Files) list() []*string { return []*string{&f.CA, &f.Cert, &f.Key} }

// Check returns an error if only some of the files are named. It does not open them.
func (f Files) Check() error {
	var missing []string
	for i, file := range f.list() {
		if *file == "" {
			missing = append(missing, Names[i])
		}
	}
	if len(missing) > 0 && f != (Files{}) {
		return fmt.Errorf("%s: not set; TLS needs all of %s", strings.Join(missing, " and "), strings.Join(Names, ", "))
	}
	return nil
}

// FromAddress takes the files out of the parameters of an address, such as
// waltz://host:7171?tls-ca=/etc/waltz/ca.pem&tls-cert=/etc/waltz/app.pem&tls-key=/etc/waltz/app.key.
// rest is the address without them.
func FromAddress(addr string) (f Files, rest string, err error) {
	rest, query, found := strings.Cut(addr, "?")
	if !found {
		return f, addr, nil
	}
	var others []string
	for part := range strings.SplitSeq(query, "&") {
		name, value, _ := strings.Cut(part, "=")
		i := slices.Index(Names, name)
		if i < 0 {
			others = append(others, part)
			continue
		}
		if *f.list()[i], err = url.QueryUnescape(value); err != nil || value == "" {
			return f, addr, fmt.Errorf("parameter %s: want the name of a file", name)
		}
	}
	if len(others) > 0 {
		rest += "?" + strings.Join(others, "&")
	}
	return f, rest, f.Check()
}

// contents are the three files as they are on the disk, in the order of Names.
type contents [3][]byte

func (f Files) read() (c contents, err error) {
	for i, file := range f.list() {
		text, readErr := os.ReadFile(*file)
		if readErr != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", Names[i], readErr))
		}
		c[i] = text
	}
	return c, err
}

func (c contents) equal(other contents) bool {
	return bytes.Equal(c[0], other[0]) && bytes.Equal(c[1], other[1]) && bytes.Equal(c[2], other[2])
}

// pair is what the files say. It does not change.
type pair struct {
	roots *x509.CertPool
	own   tls.Certificate
}

// parse checks the contents of the files.
func (f Files) parse(c contents, now time.Time) (*pair, error) {
	p := &pair{roots: x509.NewCertPool()}
	authorities, err := certificates(c[0])
	if err != nil {
		return nil, fmt.Errorf("tls-ca %s: %w", f.CA, err)
	}
	for _, a := range authorities {
		p.roots.AddCert(a)
	}
	if _, err := certificates(c[1]); err != nil {
		return nil, fmt.Errorf("tls-cert %s: %w", f.Cert, err)
	}
	if p.own, err = tls.X509KeyPair(c[1], c[2]); err != nil {
		return nil, fmt.Errorf("tls-key %s does not fit tls-cert %s: %w", f.Key, f.Cert, err)
	}
	if problem := outOfTime(p.own.Leaf, now); problem != "" {
		return nil, fmt.Errorf("tls-cert %s %s", f.Cert, problem)
	}
	return p, nil
}

// certificates returns the certificates of a PEM file, of which there must be one.
func certificates(text []byte) (all []*x509.Certificate, err error) {
	for {
		var block *pem.Block
		if block, text = pem.Decode(text); block == nil {
			break
		}
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	if len(all) == 0 {
		return nil, errors.New("the file has no certificate in PEM format")
	}
	return all, nil
}

// outOfTime says since when a certificate has expired, or from when on it is valid. It
// returns "" if the certificate is valid now.
func outOfTime(c *x509.Certificate, now time.Time) string {
	switch {
	case now.After(c.NotAfter):
		return "has expired on " + c.NotAfter.UTC().Format(time.RFC3339)
	case now.Before(c.NotBefore):
		return "is valid only from " + c.NotBefore.UTC().Format(time.RFC3339) + " on: check the clocks"
	}
	return ""
}
