package transferbench

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/lab/bench/delay"
	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/waltz"
)

// withNetwork calls do while the database has its delay. It measures the round trip first.
func (s *session) withNetwork(ctx context.Context, do func() error) error {
	if s.Delay > 0 {
		u, err := url.Parse(s.Database)
		if err != nil || u.Port() == "" {
			return errors.New("a delay needs the database's host and port: write them as in postgres://user@host:5432/database")
		}
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		defer delay.Relay(l, u.Host, s.Delay)()
		s.relay = l.Addr().String()
	}
	times := make([]time.Duration, 51)
	err := sqldb.With(s.delayed(s.Database), func(db *sql.DB) error {
		for i := range times {
			began := time.Now()
			if _, err := db.ExecContext(ctx, "SELECT 1"); err != nil {
				return err
			}
			times[i] = time.Since(began)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if s.RoundTrip = bench.Quantile(times, 50); s.RoundTrip < s.Delay {
		return errors.New("the database can't be delayed: remove the parameters socket, host and port from its address")
	}
	s.Progress(fmt.Sprintf("a round trip to the database takes %.2f ms", bench.Millis(s.RoundTrip)))
	return do()
}

// delayed returns the address at which the implementations reach a database.
func (s *session) delayed(address string) string {
	u, err := url.Parse(address)
	if err != nil || s.relay == "" {
		return address
	}
	u.Host = s.relay
	return u.String()
}

type dialer = func(ctx context.Context, address string) (net.Conn, error)

// withLog calls do with the log of the options, or with a temporary one.
func (s *session) withLog(ctx context.Context, do func(address string, schemes ...waltz.Scheme) error) error {
	if s.Log != "" {
		return do(s.Log, s.Schemes...)
	}
	if len(s.LogInDB) > 0 {
		return s.withDatabaseLog(ctx, do)
	}
	use := func(dial dialer) error {
		return do("bench://", waltz.Scheme{Name: "bench", Open: func(context.Context, *url.URL) (waltz.Transport, error) {
			return waltz.Transport{Addresses: []string{"embedded:0"}, Dial: dial}, nil
		}})
	}
	return bench.WithFolder(s.Dir, func(dir string) error {
		if s.Storages > 0 || s.Delay > 0 {
			return s.withCluster(ctx, dir, use)
		}
		log, err := embedded.Open(ctx, embedded.Options{Dir: dir, Partitions: s.partitions()})
		if err != nil {
			return err
		}
		return errors.Join(use(log.Dial), log.Close(context.WithoutCancel(ctx)))
	})
}

// withCluster calls use while a log runs in other processes. The dialer ignores the address that
// the server advertises, which has no delay.
func (o Options) withCluster(ctx context.Context, dir string, use func(dialer) error) error {
	layout := localcluster.Dev
	if o.Storages > 0 {
		layout = localcluster.OneServer
	}
	c, err := localcluster.New(localcluster.Options{
		Dir: dir, Waltz: o.Waltz, Layout: layout, Storages: o.Storages, Partitions: o.partitions(), Links: o.Delay > 0, Temporary: true,
	})
	if err != nil {
		return err
	}
	for _, link := range c.Links {
		l, err := net.Listen("tcp", link.Listen)
		if err != nil {
			return err
		}
		defer delay.Relay(l, link.To, o.Delay)()
	}
	if err = c.Start(ctx); err == nil {
		err = use(func(ctx context.Context, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", strings.TrimPrefix(c.Address, "waltz://"))
		})
	}
	return errors.Join(err, c.Stop())
}
