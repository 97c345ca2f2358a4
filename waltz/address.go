package waltz

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/text/safeurl"
)

// builtin is the scheme that Dial knows without [Options.Schemes].
const builtin = "waltz"

// missingSchemes has the remedy for each scheme that another package of Waltz provides.
var missingSchemes = map[string]string{
	"zk":       "; for zk://, add zk.Scheme of github.com/waltz-log/waltz/metadata/zk to Options.Schemes",
	"postgres": "; for postgres://, add pglog.Scheme of github.com/waltz-log/waltz/pglog to Options.Schemes",
	"mysql":    "; MySQL can have the tables, but not the log",
	"file":     "; for file://, add embedded.Scheme of github.com/waltz-log/waltz/embedded to Options.Schemes",
}

// openTransport opens an address by its scheme. Each scheme checks its own addresses.
// It also decides what to say if the slashes after the colon are missing.
func openTransport(ctx context.Context, addr string, schemes []Scheme) (Transport, error) {
	if s, found := findScheme(addr, schemes); found {
		return openScheme(ctx, addr, s)
	}
	name, rest, found := strings.Cut(addr, ":")
	name = schemeName(name)
	servers, slashes := strings.CutPrefix(rest, "//")
	shown := safeurl.Show(addr)
	switch {
	case name == builtin && found && !slashes:
		return Transport{}, fmt.Errorf("%w: %q: write %s://%s", ErrAddress, shown, builtin, strings.TrimPrefix(safeurl.Show(rest), "/"))
	case !slashes:
		return Transport{}, fmt.Errorf("%w: %q has no scheme: want %s", ErrAddress, shown, known(schemes))
	case name != builtin:
		return Transport{}, fmt.Errorf("%w: %q has an unknown scheme: want %s%s", ErrAddress, shown, known(schemes), missingSchemes[name])
	}
	all, err := parseServers(servers)
	if err != nil {
		return Transport{}, fmt.Errorf("%w: %q: %w", ErrAddress, shown, err)
	}
	return Transport{Addresses: all}, nil
}

// schemeName returns the usual spelling of a scheme.
func schemeName(name string) string {
	if strings.EqualFold(name, "postgresql") {
		return "postgres"
	}
	return strings.ToLower(name)
}

// findScheme returns the last scheme that opens an address.
func findScheme(addr string, schemes []Scheme) (Scheme, bool) {
	name, _, found := strings.Cut(addr, ":")
	for _, s := range slices.Backward(schemes) {
		if found && (s.Name == strings.ToLower(name) || s.Name == schemeName(name)) {
			return s, true
		}
	}
	return Scheme{}, false
}

func openScheme(ctx context.Context, addr string, s Scheme) (Transport, error) {
	u, err := safeurl.Parse(addr)
	if err != nil {
		return Transport{}, fmt.Errorf("%w: %q: %w", ErrAddress, safeurl.Show(addr), err)
	}
	t, err := s.Open(ctx, u)
	if err != nil {
		return Transport{}, fmt.Errorf("open %s: %w", safeurl.Text(u), err)
	}
	if len(t.Addresses) == 0 && t.Find == nil {
		return Transport{}, errors.Join(fmt.Errorf("open %s: it names no server", safeurl.Text(u)), closeTransport(t))
	}
	return t, nil
}

func closeTransport(t Transport) error {
	if t.Close == nil {
		return nil
	}
	return t.Close()
}

// known lists the schemes that Dial accepts, for error messages.
func known(schemes []Scheme) string {
	names := []string{builtin + "://"}
	for _, s := range schemes {
		names = append(names, s.Name+"://")
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ", ")
}

// parseServers parses host:port,host:port.
func parseServers(s string) ([]string, error) {
	if i := strings.IndexAny(s, "/?#"); i >= 0 {
		return nil, errors.New("only tls-ca, tls-cert and tls-key may follow the servers, as in waltz://host:port?tls-ca=FILE&tls-cert=FILE&tls-key=FILE")
	}
	var servers []string
	for part := range strings.SplitSeq(s, ",") {
		if err := checkServer(part); err != nil {
			return nil, err
		}
		servers = append(servers, part)
	}
	return servers, nil
}

func checkServer(s string) error {
	host, port, err := net.SplitHostPort(s)
	if err != nil || host == "" || strings.ContainsAny(host, " @\t\n") {
		return fmt.Errorf("server %q is not host:port", safeurl.Show(s))
	}
	if n, err := strconv.Atoi(port); err != nil || n < 1 || n > 65535 {
		return fmt.Errorf("server %q has no port from 1 to 65535", safeurl.Show(s))
	}
	return nil
}
