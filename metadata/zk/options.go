package zk

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/options"
	"github.com/waltz-log/waltz/internal/base/quiet"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/metadata"
)

// SessionTimeoutDefault is the time after which ZooKeeper takes a silent process for dead.
const SessionTimeoutDefault = 6 * time.Second

// Options are the options of [Open]. [Parse] sets all that an address has.
type Options struct {
	// Servers are the members of the ZooKeeper ensemble, as host:port. Required.
	Servers []string
	// Root is the path of the node that holds the cluster, such as /waltz. Required. It
	// need not exist.
	Root string
	// User and Password are sent to ZooKeeper (scheme digest). All nodes are created so that
	// only this user can read and change them. Default: everybody can.
	User, Password string
	// SessionTimeout is the time after which the keys that this process has announced vanish
	// if it dies or can't reach ZooKeeper. ZooKeeper has limits of its own for it: with its
	// default configuration, 4 s and 40 s. Default [SessionTimeoutDefault].
	SessionTimeout time.Duration
	// TLS encrypts the connections, if it is set. It returns the settings of one connection, so
	// that certificates can be renewed. For mutual TLS, they have the certificate of this
	// process, too. ServerName is set for each server, if it is empty. May be called concurrently.
	TLS func() *tls.Config
	// Logger gets one line whenever the connection or the session is lost or made. Default:
	// the warnings and errors go to slog.Default().
	Logger *slog.Logger
}

// Parse returns the options that are in an address of the form
// zk://[user:password@]host:port,host:port/root. Without a root, it is [RootDefault]. For an
// address with zks://, TLS is set: the authorities of the system count, and the process has no
// certificate of its own. Its errors never have the password.
func Parse(address string) (Options, error) {
	u, err := safeurl.Parse(address)
	if err == nil {
		var o Options
		if u.Scheme == secureScheme {
			o.TLS = func() *tls.Config { return &tls.Config{MinVersion: tls.VersionTLS12} }
		}
		if o, err = o.withURL(u); err == nil {
			return o, nil
		}
	}
	return Options{}, fmt.Errorf("ZooKeeper address %q: %w", safeurl.Show(address), err)
}

// RootDefault is the root of an address without a path.
const RootDefault = "/waltz"

// The address says whether ZooKeeper is reached with TLS, since it has a port for each.
const (
	plainScheme  = "zk"
	secureScheme = "zks"
)

// scheme returns how an address with these options begins.
func (o Options) scheme() string {
	if o.TLS != nil {
		return secureScheme
	}
	return plainScheme
}

// withURL returns the options with servers and root from an address. If the address has a user,
// it replaces that of the options.
func (o Options) withURL(u *url.URL) (Options, error) {
	if u.Scheme != o.scheme() || u.Host == "" || u.RawQuery != "" || u.Fragment != "" {
		return o, errors.New("want zk://host:port,host:port/root, or zks:// for TLS")
	}
	o.Servers, o.Root = strings.Split(u.Host, ","), cmp.Or(strings.TrimSuffix(u.Path, "/"), RootDefault)
	if u.User != nil {
		o.User = u.User.Username()
		o.Password, _ = u.User.Password()
	}
	_, err := o.filled()
	return o, err
}

// filled returns the options with defaults. Its error lists all mistakes.
func (o Options) filled() (Options, error) {
	var m options.Mistakes
	m.Want(len(o.Servers) > 0, "no server is named")
	for _, s := range o.Servers {
		host, port, err := net.SplitHostPort(s)
		m.Want(err == nil && host != "" && port != "", "server %q is not host:port", safeurl.Show(s))
	}
	key, slash := strings.CutPrefix(o.Root, "/")
	m.Want(slash && metadata.CheckKey(key) == nil, "root %q is not the path of a node, such as /waltz", safeurl.Show(o.Root))
	m.Want(o.Root != "/zookeeper" && !strings.HasPrefix(o.Root, "/zookeeper/"), "root %q belongs to ZooKeeper itself", safeurl.Show(o.Root))
	m.Want((o.User == "") == (o.Password == ""), "user and password must both be set, or neither")
	m.Want(!strings.Contains(o.User, ":"), "the user's name has a colon")
	options.AtLeast(&m, "SessionTimeout", &o.SessionTimeout, SessionTimeoutDefault, time.Millisecond)
	o.Logger = cmp.Or(o.Logger, quiet.Logger(slog.Default()))
	return o, m.Err("ZooKeeper options")
}

// node returns the path of a key's node.
func (o Options) node(key string) string { return path.Join(o.Root, key) }
