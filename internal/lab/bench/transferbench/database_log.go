package transferbench

import (
	"context"
	"errors"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/lab/bench/delay"
	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/internal/sql/pgaddress"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/waltz"
)

// The values of [Options.LogInDB], which say how instances reach each other.
const (
	Relay  = "relay"  // through the database
	Direct = "direct" // over TCP, with TLS
)

// withDatabaseLog calls do with a log in a scratch schema. Each instance that dials it runs a server.
func (s *session) withDatabaseLog(ctx context.Context, dir string, do func(address string, schemes ...waltz.Scheme) error) error {
	o := pglog.Options{Edition: 2, Logger: s.Logger}
	if s.Delay > 0 {
		dialer := &delay.Dialer{Delay: s.Delay}
		defer dialer.Close()
		o.Server.Dial = dialer.Dial
	}
	return bench.WithTables(ctx, s.Database, nil, func(scratch string) error {
		u, err := url.Parse(s.delayed(scratch))
		if err != nil {
			return err
		}
		query := u.Query()
		pgaddress.RemoveLogParameters(query) // they would belong to the user's own log
		query.Set("log-schema", strings.Trim(query.Get("search_path"), `"`))
		query.Del("search_path")
		query.Set("partitions", "1")
		if s.LogInDB == Direct {
			query.Set("listen", net.JoinHostPort(loopback, "0"))
			if o.TLS, err = writeCertificates(dir); err != nil {
				return err
			}
		}
		u.RawQuery = query.Encode()
		return do(u.String(), pglog.NewScheme(o))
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
