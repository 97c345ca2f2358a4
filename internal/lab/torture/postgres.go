package torture

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/sql/pgaddress"
	"github.com/waltz-log/waltz/internal/sql/pgdial"
)

// database is the user's PostgreSQL. A run writes only to a schema that it has created, and its
// faults hit only its own processes and their connections.
type database struct {
	url    url.URL
	config *pgx.ConnConfig
	login  pgdial.Login
	schema string // empty unless the run has created it
}

func parseDatabase(address string) (*database, error) {
	parsed, err := pgaddress.Parse(address, net.KeepAliveConfig{})
	if err != nil {
		return nil, err
	}
	u, _ := url.Parse(address) // it was checked above
	for _, name := range []string{"log-schema", "partitions", "listen", "advertise", "retention", "archive", "prune-after"} {
		if u.Query().Has(name) {
			return nil, fmt.Errorf("the run makes a log of its own: remove %s from the address", name)
		}
	}
	return &database{url: *u, config: parsed.Config.ConnConfig, login: pgdial.NewLogin(parsed)}, nil
}

// linkable reports whether the address also works through a link.
func (d *database) linkable() bool {
	c := d.config
	for _, other := range c.Fallbacks {
		if other.Host != c.Host || other.Port != c.Port {
			return false
		}
	}
	return !strings.HasPrefix(c.Host, "/") && (c.TLSConfig == nil || c.TLSConfig.InsecureSkipVerify)
}

// create creates the schema. It returns a cluster without processes, which has the log's address and the link.
func (d *database) create(ctx context.Context, partitions int, linked bool) (*localcluster.Cluster, error) {
	schema := fmt.Sprintf("waltz_torture_%016x", rand.Uint64())
	query := d.url.Query()
	query.Set("log-schema", schema)
	query.Set("partitions", fmt.Sprint(partitions))
	cluster := &localcluster.Cluster{}
	if linked {
		ports, err := process.FreePorts(1)
		if err != nil {
			return nil, err
		}
		_, to := pgconn.NetworkAddress(d.config.Host, d.config.Port)
		cluster.Links = []localcluster.Link{{Name: "database", Listen: process.Address(ports[0]), To: to}}
		query.Set("host", "127.0.0.1")
		query.Set("port", fmt.Sprint(ports[0]))
		query.Set("password", d.config.Password) // a password file has no entry for the link
	}
	if err := d.execute(ctx, "CREATE SCHEMA "+schema); err != nil {
		return nil, err
	}
	d.schema = schema
	address := d.url
	address.RawQuery = query.Encode()
	cluster.Address = address.String()
	return cluster, nil
}

func (d *database) execute(ctx context.Context, statement string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()

	config := d.config.Copy()
	if err := d.login.Prepare(ctx, config); err != nil {
		return err
	}
	conn, err := pgconn.ConnectConfig(ctx, &config.Config)
	if err == nil {
		err = errors.Join(conn.Exec(ctx, statement).Close(), conn.Close(ctx))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", statement, err)
	}
	return nil
}

// drop drops the schema that create has made.
func (d *database) drop(ctx context.Context) error {
	if err := d.execute(ctx, "DROP SCHEMA "+d.schema+" CASCADE"); err != nil {
		return err
	}
	d.schema = ""
	return nil
}

func needsLink(f Fault) bool { return f == Cut || f == Delay || f == HalfOpen }

// whyNot says why a fault is impossible with a log in this database, or returns "".
func (d *database) whyNot(f Fault) string {
	switch {
	case needsLink(f) && !d.linkable():
		return "it needs an address with one TCP host, and without sslmode=verify-full"
	case needsLink(f), f == KillClient, f == KillServer, f == PauseServer:
		return ""
	}
	return "it needs a cluster"
}

// killInstance kills a client with its server, after the database's last answers were lost.
func (r *run) killInstance(ctx context.Context, rng *rand.Rand) (bool, error) {
	if len(r.links) > 0 {
		speak := r.silence(rng, "database")
		defer speak()
	}
	if err := retry.Sleep(ctx, between(rng, 0, 300*time.Millisecond)); err != nil {
		return false, err
	}
	return r.killClient(ctx, rng)
}

// pauseInstance stops a client with its server, mostly beyond its lease.
func (r *run) pauseInstance(ctx context.Context, rng *rand.Rand) (bool, error) {
	c := r.clients[rng.IntN(len(r.clients))]
	long := between(rng, 500*time.Millisecond, 4*time.Second)
	c.change.Lock()
	defer c.change.Unlock()
	r.say("%s is stopped for %s", c.name, long)
	if err := c.running.PauseAll(ctx); err != nil {
		return false, errors.Join(c.failed(), err)
	}
	return true, errors.Join(retry.Sleep(ctx, long), c.running.ResumeAll())
}
