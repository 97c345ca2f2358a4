package mysql

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// pemFile writes a PEM file, and returns its path as the value of a parameter.
func pemFile(t *testing.T, kind string, content []byte) string {
	path := filepath.Join(t.TempDir(), "file.pem")
	require.NoError(t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: content}), 0o600))
	return url.QueryEscape(path)
}

// Each way to ask for TLS checks what it says, against the host of the address. All handshakes go to
// one local server, whose certificate is for example.com and 127.0.0.1.
func TestTLSChecksTheHostOfTheAddress(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	ca := "ssl-ca=" + pemFile(t, "CERTIFICATE", server.Certificate().Raw)
	const wrongHost, unknownCA = "not other.test", "unknown authority"
	for address, want := range map[string]string{
		"example.com/db?" + ca:                                "",
		"example.com/db?tls=true&" + ca:                       "",
		"example.com/db?sslMode=VERIFY_IDENTITY&" + ca:        "",
		"other.test/db?ssl-mode=VERIFY_CA&" + ca:              "",
		"other.test/db?ssl-mode=REQUIRED&" + ca:               "",
		"other.test/db?ssl-mode=REQUIRED&reconnect=true":      "",
		"other.test/db?sslaccept=accept_invalid_certs":        "",
		"other.test/db?" + ca:                                 wrongHost,
		"other.test/db?tls=true":                              wrongHost,
		"other.test/db?ssl_mode=verify_identity&" + ca:        wrongHost,
		"example.com/db?tls=true":                             unknownCA,
		"example.com/db?ssl-mode=VERIFY_CA":                   unknownCA,
		"example.com/db?sslaccept=strict":                     unknownCA,
		`example.com/db?ssl={"rejectUnauthorized":true}`:      unknownCA,
		"example.com/db?sslmode=verify-full&sslaccept=strict": unknownCA,
	} {
		a, err := parse("mariadb://u@" + address)
		require.NoError(t, err, address)
		require.False(t, a.config.AllowFallbackToPlaintext, address)
		conn, err := (&tls.Dialer{Config: a.config.TLS}).DialContext(t.Context(), "tcp", server.Listener.Addr().String())
		if want != "" {
			require.ErrorContains(t, err, want, address)
			continue
		}
		require.NoError(t, err, address)
		require.NoError(t, conn.Close())
	}

	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	require.NoError(t, err)
	a, err := parse("mysql://h/db?ssl-mode=PREFERRED&ssl-cert=" + pemFile(t, "CERTIFICATE", server.Certificate().Raw) + "&ssl-key=" + pemFile(t, "PRIVATE KEY", key))
	require.NoError(t, err)
	require.Len(t, a.config.TLS.Certificates, 1)
	require.True(t, a.config.AllowFallbackToPlaintext)
	for _, query := range []string{"ssl-mode=DISABLED", "tls=false", "socket=/run/mysqld.sock"} {
		a, err = parse("mysql://h/db?" + query)
		require.NoError(t, err)
		require.Nil(t, a.config.TLS, query)
	}
}

func TestAConnectionHasTLSIfTheServerOffersIt(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	t.Parallel()
	address := servers.MariaDB(t).NewDatabase(t)
	cipherAt := func(address string) (cipher string, _ error) {
		db, err := OpenDB(address)
		require.NoError(t, err)
		defer db.Close()
		err = db.QueryRowContext(t.Context(), "SHOW STATUS LIKE 'Ssl_cipher'").Scan(new(string), &cipher)
		return cipher, err
	}
	want, _ := cipherAt(withParameter(address, "ssl-mode=REQUIRED")) // "" if the server has no TLS

	got, err := cipherAt(address)

	require.NoError(t, err)
	require.Equal(t, want, got)
}

func TestWrongTLSParameters(t *testing.T) {
	for query, want := range map[string]string{
		"ssl-mode=secret":                    "write ssl-mode= with DISABLED",
		"ssl-mode=DISABLED&sslaccept=strict": "leave out one of them",
		"tls=false&ssl-mode=REQUIRED":        "tls=false conflicts with",
		"ssl-ca=secret":                      "want the path of a PEM file",
		"ssl-ca=tls.go":                      "no certificate in PEM form",
		"sslcert=ca.pem":                     "goes into ssl-ca",
		"ssl-cert=tls.go&ssl-key=secret":     "ssl-cert and ssl-key: ",
	} {
		_, err := parse("mysql://h/db?" + query)
		require.ErrorContains(t, err, want, query)
		require.NotContains(t, err.Error(), "secret", query)
	}
}
