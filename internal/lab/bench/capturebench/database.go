package capturebench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/lab/bench/measure"
	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/text/safeurl"
)

// database is a temporary database, with one connection.
type database struct {
	name    string
	address string
	conn    *pgx.Conn
	server  int // the ID of the server's main process
}

// withDatabases calls do with a new database on each server, and drops them.
func withDatabases(ctx context.Context, servers []string, do func([]*database) error) (err error) {
	var all []*database
	for _, server := range servers {
		d := &database{name: "waltz_bench_" + strings.ToLower(rand.Text()[:10])}
		if err := sqldb.Exec(ctx, server, "CREATE DATABASE "+d.name); err != nil {
			return fmt.Errorf("create a database in %s: %w", safeurl.Show(server), err)
		}
		defer func() { err = errors.Join(err, d.drop(ctx, server)) }()
		if err := d.open(ctx, server); err != nil {
			return fmt.Errorf("%s: %w", safeurl.Show(server), err)
		}
		all = append(all, d)
	}
	return do(all)
}

func (d *database) open(ctx context.Context, server string) error {
	connString, err := bench.ConnString(ctx, server)
	if err != nil {
		return err
	}
	_, query, _ := strings.Cut(connString, "?")
	settings, err := url.ParseQuery(query)
	if err != nil {
		return safeurl.ErrMalformed
	}
	settings.Set("dbname", d.name)
	settings.Del("search_path")
	settings.Del("options")
	d.address = "postgres:///?" + strings.ReplaceAll(settings.Encode(), "+", "%20")
	if d.conn, err = pgx.Connect(ctx, d.address); err != nil {
		return err
	}
	if d.conn.PgConn().ParameterStatus("is_superuser") != "on" {
		return errors.New("the benchmark needs a superuser, for checkpoints and a subscription")
	}
	backend := int(d.conn.PgConn().PID())
	title, err := measure.Title(backend)
	if err != nil || !strings.Contains(title, d.name) {
		return errors.Join(errors.New("the benchmark can't see the server's processes: run both on one machine, without a container or a pooler between them"), err)
	}
	d.server, err = measure.Parent(backend)
	return err
}

// drop drops the database with its slots. That fails until their senders have ended.
func (d *database) drop(ctx context.Context, server string) error {
	ctx, cancel := cleanUp(ctx)
	defer cancel()
	if d.conn != nil {
		_ = d.conn.Close(ctx) // FORCE ends it anyway
	}
	err := process.Until(ctx, nil, func(ctx context.Context) error {
		return sqldb.Exec(ctx, server, "DROP DATABASE IF EXISTS "+d.name+" WITH (FORCE)")
	})
	if err != nil {
		return fmt.Errorf("drop the database %s, whose slots hold WAL until you do: %w", d.name, err)
	}
	return nil
}

// exec runs each string as a transaction.
func (d *database) exec(ctx context.Context, all ...string) error {
	for _, statements := range all {
		if _, err := d.conn.Exec(ctx, statements); err != nil {
			return err
		}
	}
	return nil
}

// awaitEvery is long enough for the queries of await not to count in a server's CPU time.
const awaitEvery = 25 * time.Millisecond

// await waits until a query returns true. It may fail meanwhile, as on a view that does not exist yet. The wait
// ends early if failed returns an error.
func (d *database) await(ctx context.Context, query string, failed func() error) error {
	for {
		var done bool
		err := d.conn.QueryRow(ctx, query, pgx.QueryExecModeSimpleProtocol).Scan(&done)
		_, refused := errors.AsType[*pgconn.PgError](err)
		if done || err != nil && !refused && !errors.Is(err, pgx.ErrNoRows) {
			return err
		}
		if failed != nil {
			if err := failed(); err != nil {
				return err
			}
		}
		if err := retry.Sleep(ctx, awaitEvery); err != nil {
			return err
		}
	}
}

// compare returns an error unless a relation has the rows that a query returns in the source.
func (d *database) compare(ctx context.Context, relation string, source *database, query string) error {
	const digest = "SELECT count(*) || ' rows with the checksum ' || coalesce(sum(hashtext(q::text)), 0) FROM (%s) q"
	var got, want string
	if err := source.conn.QueryRow(ctx, fmt.Sprintf(digest, query)).Scan(&want); err != nil {
		return err
	}
	if err := d.conn.QueryRow(ctx, fmt.Sprintf(digest, "TABLE "+relation)).Scan(&got); err != nil {
		return err
	}
	if got != want {
		return fmt.Errorf("%s differs from the source: it has %s instead of %s", relation, got, want)
	}
	return nil
}
