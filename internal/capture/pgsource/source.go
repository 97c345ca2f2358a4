package pgsource

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"regexp"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/pgaddress"
	"github.com/waltz-log/waltz/internal/sql/pgdial"
	"github.com/waltz-log/waltz/internal/sql/primary"
	"github.com/waltz-log/waltz/internal/sql/primary/pgfollow"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/text/safeurl"
)

const (
	versionMin     = 150000
	nameBytesMax   = 63 // of any name in PostgreSQL
	connectTimeout = 10 * time.Second
	closeTimeout   = 2 * time.Second
	probeInterval  = 5 * time.Second // of TCP keep-alive
)

// Source is the database from which a capture reads. It holds no connection, and may be used concurrently.
type Source struct {
	config *pgx.ConnConfig
	login  pgdial.Login
	schema string // that the address names, or ""
	shown  string
	object string

	yields      bool // its connections wait only briefly for locks
	checkPeriod time.Duration
	follower    *pgfollow.Follower // nil except after Follow
}

var objectPattern = regexp.MustCompile(`^[a-z0-9_]+$`)

// ObjectName returns the name of a capture's slot and publication.
func ObjectName(name capture.Name) string {
	return "waltz_" + strings.ReplaceAll(string(name), "-", "_")
}

// New parses the address of a source. The address may list several hosts, of which the primary is used.
func New(address string, name capture.Name) (*Source, error) {
	object := ObjectName(name)
	if !objectPattern.MatchString(object) || len(object) > nameBytesMax {
		return nil, fmt.Errorf("%q can't name a replication slot: use at most %d lower-case letters, digits, - and _", name, nameBytesMax-len(ObjectName("")))
	}
	parsed, err := pgaddress.Parse(address, net.KeepAliveConfig{Enable: true, Idle: probeInterval, Interval: probeInterval, Count: 3})
	if err != nil {
		return nil, fmt.Errorf("the source: %w", err)
	}
	config := parsed.Config.ConnConfig
	period, err := primary.ParsePeriod(config.RuntimeParams[primary.PeriodParameter])
	if err != nil {
		return nil, fmt.Errorf("address of the source: %w", err)
	}
	config.ConnectTimeout = cmp.Or(config.ConnectTimeout, connectTimeout)
	config.DefaultQueryExecMode = pgx.QueryExecModeCacheStatement
	dialer := net.Dialer{KeepAlive: -1, KeepAliveConfig: parsed.KeepAlive}
	config.DialFunc = dialer.DialContext
	config.ValidateConnect = requirePrimary // whatever target_session_attrs says, no other server will do
	maps.DeleteFunc(config.RuntimeParams, func(key, _ string) bool {
		return key == "replication" || strings.HasPrefix(key, "pool_") // the address may be shared with a pool
	})
	config.RuntimeParams["application_name"] = cmp.Or(config.RuntimeParams["application_name"], "waltz capture "+string(name))
	return &Source{config: config, login: pgdial.NewLogin(parsed), schema: parsed.Schema, shown: safeurl.Show(address), object: object, checkPeriod: period}, nil
}

// Follow returns a copy of the source whose connections break when the address leads to another
// primary or the server shuts down, until stop is called. That does not apply to [Source.Pool].
// Until then, a login that is refused during a rotation of the password is [Transient].
func (s *Source) Follow(log *slog.Logger) (following *Source, stop func()) {
	o := primary.Options{Period: s.checkPeriod, Address: s.shown, Logger: log}
	following = new(*s)
	following.follower = pgfollow.New(o, func(ctx context.Context) (*pgconn.Config, error) {
		config := s.sessionConfig()
		config.AfterConnect = nil
		return &config.Config, s.login.Prepare(ctx, config)
	})

	forget := s.login.Remember()
	return following, func() {
		following.follower.Close()
		forget()
	}
}

// String returns the address without its secrets.
func (s *Source) String() string { return s.shown }

// ObjectName returns the name of the slot and of the publication. It needs no quotes.
func (s *Source) ObjectName() string { return s.object }

// Conn is an ordinary connection to a source, for one goroutine at a time. It prints values as
// [capture.Cell] says, and has no timeouts. Its search path is pg_catalog, and a query that row security
// would filter fails.
type Conn struct {
	*pgx.Conn
	source *Source
	look   string // the text of the prepared look
}

// Connect opens an ordinary connection. It refuses a pooler, a standby and a server that is too old.
func (s *Source) Connect(ctx context.Context) (*Conn, error) {
	config := s.sessionConfig()
	pgaddress.CancelLate(&config.Config)
	return s.connect(ctx, config)
}

// ConnectReplication opens a connection for logical replication, with the settings of a [Conn].
func (s *Source) ConnectReplication(ctx context.Context) (*pgconn.PgConn, error) {
	config := s.sessionConfig()
	config.RuntimeParams["replication"] = "database"
	conn, err := s.connect(ctx, config)
	if err != nil {
		return nil, err
	}
	return conn.PgConn(), nil
}

func (s *Source) connect(ctx context.Context, config *pgx.ConnConfig) (*Conn, error) {
	s.follower.Track(&config.Config)

	conn := &Conn{source: s}
	err := s.login.Connect(ctx, config, func() (err error) {
		conn.Conn, err = pgx.ConnectConfig(ctx, config)
		return err
	})
	if err != nil {
		return nil, s.connectError(err)
	}
	return conn, nil
}

// With calls do with a new connection, and closes it.
func (s *Source) With(ctx context.Context, do func(*Conn) error) error {
	conn, err := s.Connect(ctx)
	if err != nil {
		return err
	}
	defer HangUp(ctx, conn.PgConn())
	return do(conn)
}

// Yielding is like [Source.With], for work that locks several tables. If one is locked, it releases
// the others and calls do again later. So a migration never loses a deadlock against it.
func (s *Source) Yielding(ctx context.Context, do func(*Conn) error) error {
	yielding := *s
	yielding.yields = true
	pauses := retry.Backoff{Min: 100 * time.Millisecond, Max: 2 * time.Second}
	for {
		if err := yielding.With(ctx, do); sqltable.SQLState(err) != codeLockTimeout || pauses.Wait(ctx) != nil {
			return err
		}
	}
}

// HangUp closes a connection whose work is done or lost, so that a failure to say goodbye loses nothing.
func HangUp(ctx context.Context, conn *pgconn.PgConn) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
	defer cancel()
	_ = conn.Close(ctx)
}

// limitSettings override what a role or database may have set for other work.
func limitSettings() map[string]string {
	return map[string]string{
		"client_encoding":                     "UTF8",
		"statement_timeout":                   "0",
		"lock_timeout":                        "0",
		"idle_in_transaction_session_timeout": "0",
		"idle_session_timeout":                "0",
		"default_transaction_isolation":       "read committed",
		"jit":                                 "off",
		// By default, the source keeps the locks of a dead machine for two hours.
		"tcp_keepalives_idle":     "30",
		"tcp_keepalives_interval": "10",
		"tcp_keepalives_count":    "3",
	}
}

// textSettings make the copy and the stream print the same text for a value.
func textSettings() map[string]string {
	return map[string]string{
		"datestyle":                   "ISO, MDY",
		"intervalstyle":               "postgres",
		"timezone":                    "UTC",
		"bytea_output":                "hex",
		"extra_float_digits":          "3",
		"search_path":                 "pg_catalog",
		"standard_conforming_strings": "on",
		"quote_all_identifiers":       "off",
		"row_security":                "off",
	}
}

// sessionConfig returns the configuration of a new connection. The limits are also sent at its start, so
// that the role's own ones can't end the first queries.
func (s *Source) sessionConfig() *pgx.ConnConfig {
	config := s.config.Copy()
	limits := limitSettings()
	maps.DeleteFunc(config.RuntimeParams, func(key, _ string) bool { return limits[strings.ToLower(key)] != "" })
	maps.Copy(config.RuntimeParams, limits)
	config.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		return s.prepareSession(ctx, conn, config.Password)
	}
	return config
}

// requirePrimary lets the driver try the next host, unless this one is a primary that can be captured.
func requirePrimary(ctx context.Context, conn *pgconn.PgConn) error {
	const query = `SELECT pg_catalog.pg_is_in_recovery(), pg_catalog.current_setting('server_version_num')`
	results, err := conn.Exec(ctx, query).ReadAll()
	if err != nil {
		return err
	}
	var standby string
	var version int
	if len(results) != 1 || len(results[0].Rows) != 1 || len(results[0].Rows[0]) != 2 {
		return errors.New("the server does not answer like PostgreSQL")
	}
	row := results[0].Rows[0]
	if _, err := fmt.Sscan(fmt.Sprintf("%s %s", row[0], row[1]), &standby, &version); err != nil {
		return fmt.Errorf("the server does not answer like PostgreSQL: %w", err)
	}
	switch {
	case version < versionMin:
		return fmt.Errorf("the server is PostgreSQL %d: capture needs %d or later", version/10000, versionMin/10000)
	case standby == "t":
		return ErrStandby
	}
	return nil
}

// prepareSession checks a new connection, and applies all settings. Sent at the start, they could be dropped by
// a proxy, and would hide the role's own search path and time zone from Inspect.
func (s *Source) prepareSession(ctx context.Context, conn *pgconn.PgConn, password string) error {
	second := s.config.Config.Copy()
	second.Password = password
	if own, err := pgaddress.OwnSession(ctx, conn, second); !own {
		return cmp.Or(err, ErrPooler)
	}
	if err := pgaddress.CheckPath(ctx, conn, s.config.RuntimeParams, pgaddress.Reads); err != nil {
		return err
	}
	if err := pgaddress.CheckSchema(ctx, conn, s.schema); err != nil {
		return err
	}
	settings := limitSettings()
	maps.Copy(settings, textSettings())
	if s.yields {
		settings["lock_timeout"] = yieldAfter
	}
	var sql strings.Builder
	for name, value := range settings {
		fmt.Fprintf(&sql, "SET %s = %s; ", name, literal(value))
	}
	sql.WriteString(`SELECT set_config('transaction_timeout', '0', false) WHERE current_setting('transaction_timeout', true) <> '0'`)
	return conn.Exec(ctx, sql.String()).Close()
}

func (s *Source) connectError(err error) error {
	if e, is := errors.AsType[*pgconn.PgError](err); is {
		switch {
		case strings.Contains(e.Message, "unsupported startup parameter"):
			err = ErrPooler
		case e.Code == codeNoPrivilege && e.Routine == "CheckMyDatabase":
			database := cmp.Or(s.config.Database, s.config.User)
			err = fmt.Errorf("%w; an administrator must run: %s", err, Script("GRANT CONNECT ON DATABASE "+quote(database)+" TO "+quote(s.config.User)))
		}
	}
	return fmt.Errorf("connect to the source %s: %w", s, err)
}
