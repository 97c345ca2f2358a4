package pglog

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/backup/archiver"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/waltz"
)

// parameters are those of an address that concern the servers. Zero means that one is not given.
type parameters struct {
	partitions int
	locksMax   int
	listen     string // with certificates
	autoPort   string // of listen=auto; "0" takes a free one
	advertise  string
	tls        waltz.TLS
	archive    archiver.Settings
	key        string
	staging    bool
	ownerLast  bool
}

func parseParameters(u *url.URL, o Options) (p parameters, err error) {
	query := u.Query()
	for _, name := range []string{"partitions", "locks-max", "listen", "advertise", "log-key", "environment", "owner"} {
		if len(query[name]) > 1 {
			return p, fmt.Errorf("parameter %s: want one value", name)
		}
	}
	if p.key = query.Get("log-key"); p.key == "" && query.Has("log-key") {
		return p, errors.New("parameter log-key: want the key that waltz status shows")
	}
	if p.staging = query.Get("environment") == "staging"; !p.staging && query.Has("environment") {
		return p, errors.New("parameter environment: want staging, or remove it")
	}
	if p.ownerLast = query.Get("owner") == "last"; !p.ownerLast && query.Has("owner") {
		return p, errors.New("parameter owner: want last, or remove it")
	}
	if p.partitions, err = number(query, "partitions", metadata.PartitionsMax); err != nil {
		return p, err
	}
	if p.locksMax, err = number(query, "locks-max", record.LocksMax-1); err != nil {
		return p, err
	}
	if p.tls, _, err = secure.FromAddress(u.String()); err != nil {
		return p, err
	}
	p.tls = cmp.Or(p.tls, o.TLS)
	p.locksMax = cmp.Or(p.locksMax, o.Server.LocksMax)

	p.advertise = query.Get("advertise")
	if host, port, _ := strings.Cut(query.Get("listen"), ":"); host == "auto" {
		p.autoPort = cmp.Or(port, "0")
		if _, err := strconv.ParseUint(p.autoPort, 10, 16); err != nil {
			return p, errors.New("parameter listen: want auto or auto:port, such as auto:7171")
		}
		return p, nil
	}
	if o.Guest || !query.Has("listen") && !query.Has("advertise") {
		return p, nil
	}
	p.listen = query.Get("listen")
	if _, _, err := net.SplitHostPort(p.listen); err != nil {
		return p, errors.New("parameter listen: want host:port or :port, such as :7171, or auto")
	}
	if p.tls == (waltz.TLS{}) {
		return p, errors.New("parameter listen needs tls-ca, tls-cert and tls-key; listen=auto and listen=auto:port need none")
	}
	return p, nil
}

func number(query url.Values, name string, most int) (int, error) {
	if !query.Has(name) {
		return 0, nil
	}
	n, err := strconv.Atoi(query.Get(name))
	if err != nil || n < 1 || n > most {
		return 0, fmt.Errorf("parameter %s: want a number from 1 to %d", name, most)
	}
	return n, nil
}

// advertised returns the host:port at which other processes reach a listener.
func (p parameters) advertised(l net.Listener) string {
	if _, _, err := net.SplitHostPort(p.advertise); err == nil {
		return p.advertise
	}
	host, _, _ := net.SplitHostPort(p.listen)
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host, _ = os.Hostname()
	}
	_, port, _ := net.SplitHostPort(l.Addr().String())
	return net.JoinHostPort(cmp.Or(p.advertise, host), port)
}
