package postgres

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/tables"
	"github.com/waltz-log/waltz/internal/sql/pgaddress"
	"github.com/waltz-log/waltz/internal/sql/pgdial"
	"github.com/waltz-log/waltz/internal/sql/primary"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// View is an applier on PostgreSQL. [Open] returns one.
type View = applier.Applier[*Tx, *Snapshot]

// Handler applies one kind of transaction on PostgreSQL. Use applier.On or
// applier.OnBatch to make one.
type Handler = applier.Handler[*Tx]

// Open opens a view in a database. It first creates or updates the tables that Waltz
// needs, or only checks them (see [applier.Options]). Call [applier.Applier.Run] to
// apply the log.
//
// url is postgres://user:password@host:port/database, with the parameters of pgx and
// its pool, and those that the package comment lists. pool_max_conns limits the connections for writing, and separately those
// for reading.
//
// The errors are those of the database and of [applier.Open], and
// [*migrations.SchemaError].
func Open(ctx context.Context, client *waltz.Client, url string, o applier.Options, handlers ...Handler) (*View, error) {
	return OpenLog(ctx, applier.FromClient(client), url, o, handlers...)
}

// OpenLog is like [Open], but for any log, such as one that a test makes.
func OpenLog(ctx context.Context, log applier.Log, url string, o applier.Options, handlers ...Handler) (*View, error) {
	c, err := parse(url)
	if err != nil {
		return nil, fmt.Errorf("open the database: %w", err)
	}
	return open(ctx, log, c, o, handlers)
}

// OpenConfig is like [OpenLog], but you say how to connect. Get config from
// [pgxpool.ParseConfig], and set what an address can't say: TLS, a tracer, BeforeConnect
// for passwords that change, or AfterConnect to register types. It applies to every
// connection of the view, also to those that create the tables of Waltz.
// [applier.FromClient] makes the log of a client.
//
// These settings differ from a pool of your own:
//
//   - The applier chooses DefaultQueryExecMode, and behind a pooler also
//     BuildContextWatcherHandler.
//   - MaxConns limits the connections for writing, and separately those for reading. 0
//     means 8 and 16.
//   - PrepareConn and BeforeAcquire must be nil, because the view does not return a
//     connection to the pool after each use. Use AfterConnect.
//   - BeforeConnect is also called every few seconds, for the connection that checks where the
//     address leads.
//   - A tracer does not see statements that are sent together, such as those of [Tx.Queue]
//     and [Tx.Exec].
//
// pgx reads the files of sslcert and sslkey again for each connection. Change the fields of
// TLSConfig in place: if you replace it, even with its clone, pgx sends no client certificate.
//
// Later changes to config have no effect on the view.
func OpenConfig(ctx context.Context, log applier.Log, config *pgxpool.Config, o applier.Options, handlers ...Handler) (*View, error) {
	c, err := adopt(config)
	if err != nil {
		return nil, err
	}
	return open(ctx, log, c, o, handlers)
}

func open(ctx context.Context, log applier.Log, c *pgxpool.Config, o applier.Options, handlers []Handler) (*View, error) {
	if err := migrate(ctx, c, o); err != nil {
		return nil, fmt.Errorf("open %s: %w", pgdial.Place(c), err)
	}
	db, err := openPools(ctx, c, o.Name, o.Logger)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", pgdial.Place(c), err)
	}
	if err := db.findLog(ctx, log.LogID(), o.Logger); err != nil {
		return nil, errors.Join(fmt.Errorf("open %s: look for the log's tables: %w", pgdial.Place(c), markOutside(err)), db.Close())
	}
	return applier.Open(ctx, log, db, o, handlers...)
}

// OpenDB opens a pool of database/sql for the application's own migrations. It also
// works through a pooler. The caller closes it.
func OpenDB(url string) (*sql.DB, error) {
	c, err := parse(url)
	if err != nil {
		return nil, err
	}
	return standard(c, nil), nil
}

// IsURL reports whether address begins with "postgres:" or "postgresql:". Such an address
// is for this package, even if it has mistakes.
func IsURL(address string) bool { return pgaddress.IsURL(address) }

// ConnString returns a connection string for pgx that has the meaning that [Open] gives to an
// address. Use it to open a pool of your own on the same database. Its errors show no password.
//
// Waltz reads an address like net/url, and pgx reads it like libpq. In Waltz:
//
//   - A + in a parameter is a space.
//   - The last @ ends the password.
//   - A host without a port gets the first port of the list.
//   - The first value of a repeated parameter applies.
//
// ConnString does not translate the parameters of other clients, such as schema.
func ConnString(address string) (string, error) { return pgaddress.ConnString(address) }

func migrate(ctx context.Context, c *pgxpool.Config, o applier.Options) error {
	return tables.Migrate(ctx, standard(c, o.Logger), migrations.Postgres, o)
}

// Default limits for connections that write and that read. Each batch that is being
// applied needs one that writes. If there are more partitions than connections, they
// take turns.
const (
	writersMax = 8
	readersMax = 16
)

// versionMin is the oldest supported server. Older ones get no fixes any more.
const versionMin = 140000

// parse parses an address.
func parse(url string) (*pgxpool.Config, error) {
	a, err := pgaddress.Parse(url, pgdial.KeepAlive())
	if err != nil {
		return nil, err
	}
	if !strings.Contains(url, "pool_max_conns=") {
		a.Config.MaxConns = 0
	}
	a.Config.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		return pgaddress.CheckSchema(ctx, conn.PgConn(), a.Schema)
	}
	c, err := adopt(a.Config)
	if err == nil && a.KeepAlive != pgdial.KeepAlive() {
		c.ConnConfig.DialFunc = pgdial.Watched(c.ConnConfig.DialFunc, a.KeepAlive)
	}
	return c, err
}

// adopt returns a copy of a configuration, with the settings that all connections need.
// They send statements in a way that works with every pooler.
func adopt(config *pgxpool.Config) (*pgxpool.Config, error) {
	if config.PrepareConn != nil || config.BeforeAcquire != nil { //nolint:staticcheck // it is deprecated, but still works
		return nil, errors.New("the configuration of the database has PrepareConn or BeforeAcquire, which a view can't call before each use of a connection: use AfterConnect")
	}
	if _, err := primary.ParsePeriod(config.ConnConfig.RuntimeParams[primary.PeriodParameter]); err != nil {
		return nil, fmt.Errorf("address of a database: %w", err)
	}
	c := config.Copy()
	given := pgdial.Hooks{Config: config.Copy()}
	c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		sent := conn.Config().RuntimeParams
		dropped := pgaddress.CheckPath(ctx, conn.PgConn(), sent, pgaddress.Creates)
		if err := given.After(ctx, conn); err != nil {
			return err
		}
		if err := pgaddress.CheckNoLog(ctx, conn.PgConn()); err != nil || dropped == nil {
			return err
		}
		return pgaddress.CheckPath(ctx, conn.PgConn(), sent, pgaddress.Creates) // the program may have set it again
	}
	own := c.ConnConfig
	own.DefaultQueryExecMode = unprepared
	pgaddress.CancelLate(&own.Config)
	own.ConnectTimeout = cmp.Or(own.ConnectTimeout, pgdial.ConnectTimeout(&own.Config))
	own.DialFunc = pgdial.Watched(own.DialFunc, pgdial.KeepAlive())
	// Without these caches, the driver refuses the queries of handlers.
	own.StatementCacheCapacity = cmp.Or(own.StatementCacheCapacity, statementsMax)
	own.DescriptionCacheCapacity = cmp.Or(own.DescriptionCacheCapacity, statementsMax)
	return c, nil
}

func openDatabase(ctx context.Context, url, name string) (*database, error) {
	c, err := parse(url)
	if err != nil {
		return nil, err
	}
	return openPools(ctx, c, name, nil)
}

func openPools(ctx context.Context, c *pgxpool.Config, name string, log *slog.Logger) (_ *database, err error) {
	c = c.Copy()
	if c.ConnConfig.RuntimeParams["application_name"] == "" {
		c.ConnConfig.RuntimeParams["application_name"] = "waltz " + name
	}
	bounds := takeLimits(c.ConnConfig.RuntimeParams)
	c, follower := pgdial.Follow(c, primary.Options{Writes: true, Logger: log})
	defer func() {
		if err != nil {
			follower.Close()
		}
	}()
	d := &database{address: pgdial.Place(c), mode: pgx.QueryExecModeCacheStatement, id: strings.ToLower(rand.Text()[:8])}
	server, err := probe(ctx, c)
	if err != nil {
		return nil, err
	}
	d.pooled, bounds = server.pooled, bounds.of(server.version)
	if d.pooled {
		d.mode = pgx.QueryExecModeCacheDescribe // within an SQL transaction, the server's process does not change
		d.local = bounds.local()
		c.ConnConfig.BuildContextWatcherHandler = finish
	} else {
		bounds.put(c.ConnConfig.RuntimeParams)
	}
	c.ConnConfig.DefaultQueryExecMode = d.mode
	if d.writers, err = pool(ctx, c, writersMax); err != nil {
		return nil, err
	}
	readers, err := pool(ctx, c, readersMax)
	if err != nil {
		d.writers.Close()
		return nil, err
	}
	d.readers = newReaders(readers)
	c.ConnConfig.DefaultQueryExecMode = unprepared // the pools have copies
	d.Tables = &tables.Tables{DB: standardWith(c, follower, log), Dialect: sqldialect.PostgreSQL, Phrases: phrases, Classify: fault, Mark: markOutside}
	d.DB.SetMaxOpenConns(tables.ConnectionsMax)
	d.DB.SetMaxIdleConns(tables.ConnectionsMax)
	d.DB.SetConnMaxIdleTime(10 * time.Second) // a start needs more of them than the time after it
	return d, nil
}

// finishMax is how long a query may go on behind a pooler after its context has ended.
const finishMax = 2 * time.Second

// finish gives a query time to end after its context has ended. Otherwise the driver
// closes the connection and sends a cancel request. PgBouncer 1.18 can crash when it gets
// several of these requests at once, as when an applier stops.
func finish(c *pgconn.PgConn) ctxwatch.Handler {
	return &pgconn.DeadlineContextWatcherHandler{Conn: c.Conn(), DeadlineDelay: finishMax}
}

func pool(ctx context.Context, c *pgxpool.Config, most int32) (*pgxpool.Pool, error) {
	c = c.Copy()
	c.MaxConns = cmp.Or(c.MaxConns, most)
	return pgxpool.NewWithConfig(context.WithoutCancel(ctx), c)
}

// server describes the server at an address.
type server struct {
	version int
	pooled  bool // a pooler or proxy has accepted the connection, and may share the session or drop its limits
}

// probe connects to the server. It returns an error if the view would not be safe
// there.
func probe(ctx context.Context, c *pgxpool.Config) (s server, err error) {
	connected := tables.Connecting(nil, fmt.Sprintf("%s:%d", c.ConnConfig.Host, c.ConnConfig.Port), "PostgreSQL")
	conn, err := pgdial.Connect(ctx, c)
	connected()
	if err != nil {
		return s, pgdial.OneLine(err)
	}
	defer func() { err = errors.Join(err, conn.Close(ctx)) }()
	var pid uint32
	var encoding string
	err = conn.QueryRow(ctx, "SELECT pg_backend_pid()::bigint, current_setting('server_version_num')::int, current_setting('server_encoding')").Scan(&pid, &s.version, &encoding)
	if err != nil {
		return s, err
	}
	if s.version < versionMin {
		return s, fmt.Errorf("the server is PostgreSQL %d: want %d or later", s.version/10000, versionMin/10000)
	}
	if encoding != "UTF8" {
		return s, fmt.Errorf("the database's encoding is %s: want UTF8 (CREATE DATABASE ... ENCODING 'UTF8' TEMPLATE template0)", encoding)
	}
	s.pooled = pid != conn.PgConn().PID()
	return s, nil
}
