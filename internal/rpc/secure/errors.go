package secure

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Error means that a connection was refused because of TLS: only one of the two sides uses
// it, or one has no certificate that the other accepts. Trying again does not help, unless
// somebody changes that.
type Error struct{ text string }

// begin is the beginning of every Error. It must not contain characters that %q changes, and
// neither must the rest.
const begin = "TLS: "

func (e *Error) Error() string { return begin + e.text }

func errorf(format string, args ...any) error {
	return &Error{strings.NewReplacer(`"`, "'", `\`, "/").Replace(fmt.Sprintf(format, args...))}
}

// Cause returns the *[Error] that made a gRPC call fail, or nil if there was none.
func Cause(err error) error {
	if status.Code(err) != codes.Unavailable {
		return nil
	}
	_, text, found := strings.Cut(err.Error(), begin)
	if !found {
		return nil
	}
	text, _, _ = strings.Cut(text, `"`) // gRPC quotes it
	return &Error{text}
}

const (
	wantsTLS  = "the server wants TLS: set tls-ca, tls-cert and tls-key"
	speaksNot = "the server does not use TLS: leave out tls-ca, tls-cert and tls-key, or give the server its own"
)

// explain returns why one side did not accept the certificate of the other one, whose is
// "server" or "client". It returns an error that has nothing to do with TLS as it is.
func explain(err error, whose, ca string) error {
	if invalid, is := errors.AsType[*tls.CertificateVerificationError](err); is {
		return explainCertificate(invalid, whose, ca)
	}
	if remote, is := errors.AsType[*net.OpError](err); is && remote.Op == "remote error" {
		return errorf("the other side ends the handshake: %s", remote.Err)
	}
	if strings.HasPrefix(err.Error(), "tls: ") {
		return errorf("%s", strings.TrimPrefix(err.Error(), "tls: "))
	}
	return err
}

func explainCertificate(err *tls.CertificateVerificationError, whose, ca string) error {
	c := err.UnverifiedCertificates[0]
	if host, is := errors.AsType[x509.HostnameError](err.Err); is {
		return errorf("the %s's certificate is for %s, and not for %s", whose, namesOf(c), host.Host)
	}
	if problem := outOfTime(c, time.Now()); problem != "" {
		return errorf("the %s's certificate, for %s, %s", whose, namesOf(c), problem)
	}
	if _, is := errors.AsType[x509.UnknownAuthorityError](err.Err); is {
		return errorf("the %s's certificate, for %s, was issued by %s, which is not in tls-ca %s", whose, namesOf(c), cmp.Or(c.Issuer.String(), "somebody without a name"), ca)
	}
	return errorf("the %s's certificate, for %s, can't be accepted: %s", whose, namesOf(c), err.Err)
}

// namesOf returns the names of a certificate for messages.
func namesOf(c *x509.Certificate) string { return strings.Join(names(c), ", ") }

// names returns all names that a certificate proves. If it has none of a host, an address or a
// URI, the name of its subject counts.
func names(c *x509.Certificate) []string {
	names := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	for _, u := range c.URIs {
		names = append(names, u.String())
	}
	if len(names) == 0 {
		names = append(names, cmp.Or(c.Subject.CommonName, "nobody"))
	}
	return names
}
