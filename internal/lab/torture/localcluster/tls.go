package localcluster

import (
	"path/filepath"
	"strings"
)

// tlsSettings returns the settings for one of the certificates that waltz certs has put into a folder.
func tlsSettings(certs, name string) []string {
	return []string{
		"tls-ca=" + filepath.Join(certs, "ca.pem"),
		"tls-cert=" + filepath.Join(certs, name+".pem"),
		"tls-key=" + filepath.Join(certs, name+".key"),
	}
}

// TLSFlags returns the flags with which a command uses a certificate of [Options].Certs, such as admin.
func TLSFlags(certs, name string) (flags []string) {
	for _, s := range tlsSettings(certs, name) {
		flags = append(flags, "--"+s)
	}
	return flags
}

// TLSQuery is like [TLSFlags], for the address of a log.
func TLSQuery(certs, name string) string { return strings.Join(tlsSettings(certs, name), "&") }
