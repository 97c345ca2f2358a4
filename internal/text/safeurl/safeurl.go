// Package safeurl parses addresses that people type, and prints them without their
// passwords.
//
// Errors from net/url and from database drivers quote the address, or the part of it that
// is wrong. Often that is a part of a password: in postgres://bank:S3cr#et@host/db the
// "port" is S3cr. So every address is first parsed by [Parse], whose error never quotes
// it, and is printed only by [Show].
package safeurl

import (
	"errors"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/waltz-log/waltz/internal/text/fileurl"
)

// ErrMalformed is the only error that Parse returns. It is the same for every mistake, so
// it can't reveal a part of the address.
var ErrMalformed = errors.New("a port must be a number, and in names and passwords # / ? % @ must be escaped as %23 %2F %3F %25 %40, and likewise spaces, brackets and other special characters")

// Parse parses an address. The host may be a list: host:port,host:port. For PostgreSQL, it may
// be the escaped folder of a socket.
func Parse(addr string) (*url.URL, error) {
	addr = fileurl.Standard(addr)
	scheme, rest, found := strings.Cut(addr, "://")
	if !found && strings.Contains(addr, "@") {
		return nil, ErrMalformed
	}
	host, tail := rest, ""
	if i := strings.IndexAny(rest, "/?#"); i >= 0 {
		host, tail = rest[:i], rest[i:]
	}
	// An @ or a # after the host belongs to a password that was not escaped. Only an @ in
	// the path of a file is fine.
	file := host == "" && (strings.EqualFold(scheme, "file") || strings.EqualFold(scheme, "sqlite"))
	if strings.Contains(tail, "@") && !file || strings.Contains(tail, "#") {
		return nil, ErrMalformed
	}
	at := strings.LastIndexByte(host, '@') + 1
	hosts := host[at:]
	escaped := escapedHosts.MatchString(scheme + "://" + hosts)
	if escaped {
		hosts, _ = url.PathUnescape(hosts) // the pattern has checked the escapes
	}
	special := escaped || strings.Contains(hosts, ",")
	if special {
		addr = scheme + "://" + host[:at] + "host" + tail // net/url reads neither a list nor a folder
	}
	u, err := url.Parse(addr)
	if err != nil || !readable(u.RawQuery) {
		return nil, ErrMalformed
	}
	if special {
		u.Host = hosts
	}
	return u, nil
}

// escapedHosts matches a scheme and a host such as postgres://%2Frun%2Fpostgresql:5432, or a list of hosts.
var escapedHosts = regexp.MustCompile(`(?i)^postgres(ql)?://(%2F|([^%]|%25)*,)([^%]|%[0-9a-f]{2})*$`)

// readable reports whether all parameters are written as name=value. A part without a
// value may be the end of a password that contains an &.
func readable(query string) bool {
	for part := range strings.SplitSeq(query, "&") {
		if part != "" && !strings.Contains(part, "=") {
			return false
		}
	}
	_, err := url.ParseQuery(query)
	return err == nil
}

// Text returns an address without its user, password and parameters.
func Text(u *url.URL) string {
	return (&url.URL{Scheme: u.Scheme, Opaque: u.Opaque, Host: u.Host, Path: u.Path, OmitHost: u.OmitHost}).String()
}

// hidden is printed instead of a text that may contain a password.
const hidden = "(not shown, it may hold a password)"

// Show returns a form of typed that is safe to print. typed is what somebody typed as an
// address, whether it is a valid one or not.
func Show(typed string) string {
	if harmless(typed) {
		return typed
	}
	if u, err := Parse(typed); err == nil && u.Scheme != "" && u.Opaque == "" {
		return Text(u)
	}
	return hidden
}

// IsAddress reports whether somebody has typed an address where the path of a file is wanted. The
// error of opening it would print its password. A path may have any character, so whatever exists
// is a path.
func IsAddress(typed string) bool {
	if _, err := os.Stat(typed); err == nil {
		return false
	}
	rest := typed[len(filepath.VolumeName(typed)):]
	return strings.Contains(rest, "://") || strings.ContainsAny(rest, ":=") && !harmless(rest)
}

// bracketed matches what may be an IPv6 address with its zone, where a host begins.
var bracketed = regexp.MustCompile(`(^|[/,])\[[0-9a-fA-F:.]+(%[\w.-]+)?\]`)

// harmless reports whether typed can't contain a password. It has no user and no
// parameters, and each colon is followed only by a port or a slash, or is a part of an IPv6
// address in brackets.
func harmless(typed string) bool {
	typed = bracketed.ReplaceAllStringFunc(typed, func(host string) string {
		before, number, _ := strings.Cut(strings.TrimSuffix(host, "]"), "[")
		if _, err := netip.ParseAddr(number); err != nil {
			return host
		}
		return before + "host"
	})
	if strings.ContainsAny(typed, "@?#%= \t\r\n") {
		return false
	}
	for i, part := range strings.Split(typed, ":") {
		if end := strings.IndexAny(part, "/,"); end >= 0 {
			part = part[:end]
		}
		if i > 0 && strings.Trim(part, "0123456789") != "" {
			return false
		}
	}
	return true
}
