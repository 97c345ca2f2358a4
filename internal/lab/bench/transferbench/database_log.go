package transferbench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/internal/sql/pgaddress"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/waltz"
)

// Link says how the instances reach each other if the log is in the database.
type Link string

// The links.
const (
	Relay   Link = "relay"   // through the database
	Direct  Link = "direct"  // over TCP, with certificates
	Auto    Link = "auto"    // over TCP, with listen=auto
	Forward Link = "forward" // like Auto, and the service allows forwarding of requests
)

// Valid reports whether l is one of the links.
func (l Link) Valid() bool { return l == Relay || l == Direct || l == Auto || l == Forward }

// withDatabaseLog calls do with a log in a scratch schema. Each instance that dials it runs a server.
func (s *session) withDatabaseLog(ctx context.Context, do func(address string, schemes ...waltz.Scheme) error) error {
	return bench.WithTables(ctx, s.Database, nil, func(scratch string) error {
		u, err := url.Parse(s.delayed(scratch))
		if err != nil {
			return err
		}
		query := u.Query()
		pgaddress.RemoveLogParameters(query) // they would belong to the user's own log
		query.Set("log-schema", strings.Trim(query.Get("search_path"), `"`))
		query.Del("search_path")
		query.Set("partitions", strconv.Itoa(s.partitions()))
		u.RawQuery = query.Encode()
		return do(u.String())
	})
}

// link sets the options with which a fleet's instances reach each other.
func (s *session) link(b *fleet, link Link) {
	o := pglog.Options{Logger: s.Logger}
	o.Server.Dial = b.dialer.Dial

	switch link {
	case Direct:
		b.options.Log += "&listen=" + net.JoinHostPort(loopback, "0")
		o.TLS = s.tls
	case Auto, Forward:
		b.options.Log += "&listen=auto&advertise=" + loopback
	}
	b.options.ForwardRequests = link == Forward
	b.options.Schemes = []waltz.Scheme{pglog.NewScheme(o)}
}

const changeOverMax = time.Minute

// awaitDirect waits until the instances, which begin on the relay, have connected to the owner.
// It makes no transfers, so their memories stay cold.
func (b *fleet) awaitDirect(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, changeOverMax)
	defer cancel()

	for b.dialer.Connections() < len(b.instances)-1 {
		if err := retry.Sleep(ctx, 2*time.Millisecond); err != nil {
			return fmt.Errorf("wait for direct connections between the instances: %w", err)
		}
	}
	return b.CatchUp(ctx)
}

// withCertificates calls do while the files for Direct exist, if that is measured.
func (s *session) withCertificates(do func() error) error {
	if !slices.Contains(s.LogInDB, Direct) {
		return do()
	}
	return bench.WithFolder(s.Dir, func(dir string) (err error) {
		if s.tls, err = writeCertificates(dir); err != nil {
			return err
		}
		return do()
	})
}

const loopback = "127.0.0.1"

// writeCertificates writes the TLS files that all instances share.
func writeCertificates(dir string) (waltz.TLS, error) {
	files := waltz.TLS{CA: filepath.Join(dir, "ca.pem"), Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
	authority, err := secure.NewAuthority("waltz bench", time.Now().AddDate(0, 6, 0))
	if err != nil {
		return files, err
	}
	issued, err := authority.Issue("instance", loopback)
	if err != nil {
		return files, err
	}
	return files, errors.Join(
		os.WriteFile(files.CA, authority.Cert, 0o600),
		os.WriteFile(files.Cert, issued.Cert, 0o600),
		os.WriteFile(files.Key, issued.Key, 0o600),
	)
}
