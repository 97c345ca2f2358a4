package postgres

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// unneeded are parameters that providers print for other clients, and that mean nothing here.
var unneeded = map[string]bool{
	"connection_limit": true, "pool_timeout": true, // Prisma's pool
	"supa": true, "workaround": true, // marks of Supabase and Vercel
	"uselibpqcompat": true, "sslcompression": true, "gsslib": true, "fallback_application_name": true,
}

// others has the parameters of libpq, JDBC and Prisma that pgx does not know. It would send them to
// the server as settings.
type others struct {
	schema    string
	pooler    bool   // the address says that there is one
	sslmode   string // unless the address has this parameter itself
	keepAlive net.KeepAliveConfig
}

// takeOthers removes these parameters from an address. Its error lists all mistakes.
func takeOthers(address string) (string, *others, error) {
	o := &others{keepAlive: keepAlive()}
	address, query, _ := strings.Cut(address, "?")
	q, err := url.ParseQuery(query)
	for name := range q {
		taken, wrong := o.set(name, q.Get(name))
		if err = errors.Join(err, wrong); taken {
			q.Del(name)
		}
	}
	if o.sslmode != "" && !q.Has("sslmode") {
		q.Set("sslmode", o.sslmode)
	}
	// Poolers refuse search_path. It has public anyway, and the role may have another schema.
	if o.schema != "" && o.schema != "public" && !o.pooler && !q.Has("search_path") {
		q.Set("search_path", pgx.Identifier{o.schema}.Sanitize())
	}
	return address + "?" + q.Encode(), o, err
}

// set reads a parameter, and reports whether it is one of the others.
func (o *others) set(name, value string) (taken bool, err error) {
	switch name {
	case "schema", "currentSchema":
		o.schema = value
	case "pgbouncer":
		o.pooler = value == "true"
	case "ssl":
		if o.sslmode = map[string]string{"true": "require", "require": "require", "false": "disable"}[value]; o.sslmode == "" {
			err = errors.New("ssl must be true or false: use sslmode for more")
		}
	case "gssencmode":
		if value != "disable" && value != "prefer" {
			err = errors.New("gssencmode must be disable or prefer, because GSSAPI encryption is not supported: use sslmode")
		}
	case "keepalives", "keepalives_idle", "keepalives_interval", "keepalives_count":
		err = o.setKeepAlive(name, value)
	default:
		return unneeded[name], nil
	}
	return true, err
}

func (o *others) setKeepAlive(name, value string) error {
	n, err := strconv.ParseUint(value, 10, 15)
	switch {
	case err != nil:
		return fmt.Errorf("%s must be a number from 0 to 32767", name)
	case name == "keepalives":
		o.keepAlive.Enable = n != 0
	case n == 0: // the default
	case name == "keepalives_idle":
		o.keepAlive.Idle = time.Duration(n) * time.Second
	case name == "keepalives_interval":
		o.keepAlive.Interval = time.Duration(n) * time.Second
	default:
		o.keepAlive.Count = int(n)
	}
	return nil
}

// apply changes a configuration as the parameters say.
func (o *others) apply(c *pgxpool.Config) {
	if o.keepAlive != keepAlive() {
		c.ConnConfig.DialFunc = watched(c.ConnConfig.DialFunc, o.keepAlive)
	}
	if o.schema != "" {
		c.AfterConnect = o.checkSchema
	}
}

// checkSchema returns an error if tables would be in another schema than the address says. The
// server passes over a schema that does not exist, and a pooler may drop the setting.
func (o *others) checkSchema(ctx context.Context, conn *pgx.Conn) error {
	var current string
	if err := conn.QueryRow(ctx, "SELECT coalesce(current_schema()::text, '')", unprepared).Scan(&current); err != nil || current == o.schema {
		return err
	}
	return fmt.Errorf("the address names the schema %q, but the connection has %q: create the schema, grant USAGE on it, and if that is done, run ALTER ROLE %s SET search_path = %s",
		o.schema, current, pgx.Identifier{conn.Config().User}.Sanitize(), pgx.Identifier{o.schema}.Sanitize())
}
