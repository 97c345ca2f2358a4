package pgaddress

import (
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

// unneeded are parameters that providers print for other clients, and that mean nothing here.
var unneeded = map[string]bool{
	"connection_limit": true, "pool_timeout": true, // Prisma's pool
	"supa": true, "workaround": true, // marks of Supabase and Vercel
	"uselibpqcompat": true, "sslcompression": true, "gsslib": true, "fallback_application_name": true,
}

// logParameters configure a log in the database. Connections ignore them, so that one address serves
// for the log and for its views.
var logParameters = []string{
	"log-schema", "partitions", "listen", "advertise", "tls-ca", "tls-cert", "tls-key",
	"locks-max", "retention", "archive", "prune-after", "keys-db", "durability", "log-key", "environment", "owner",
}

// RemoveLogParameters removes the parameters that configure a log.
func RemoveLogParameters(query url.Values) {
	for _, name := range logParameters {
		query.Del(name)
	}
}

// takeOthers removes the parameters of libpq, JDBC and Prisma that pgx does not know. It would send
// them to the server as settings. The error lists all mistakes.
func (a *Address) takeOthers(address string) (string, error) {
	address, query, _ := strings.Cut(address, "?")
	q, err := url.ParseQuery(query)
	for name := range q {
		taken, wrong := a.set(name, q.Get(name))
		if err = errors.Join(err, wrong); taken {
			q.Del(name)
		}
	}
	if a.sslmode != "" && !q.Has("sslmode") {
		q.Set("sslmode", a.sslmode)
	}
	// Poolers refuse search_path. It has public anyway, and the role may have another schema.
	if a.Schema != "" && a.Schema != "public" && !a.pooler && !q.Has("search_path") {
		q.Set("search_path", pgx.Identifier{a.Schema}.Sanitize())
	}
	return address + "?" + q.Encode(), err
}

// set reads a parameter, and reports whether it is one of the others.
func (a *Address) set(name, value string) (taken bool, err error) {
	switch name {
	case "schema", "currentSchema":
		a.Schema = value
	case "pgbouncer":
		a.pooler = value == "true"
	case "ssl":
		if a.sslmode = map[string]string{"true": "require", "require": "require", "false": "disable"}[value]; a.sslmode == "" {
			err = errors.New("ssl must be true or false: use sslmode for more")
		}
	case "gssencmode":
		if value != "disable" && value != "prefer" {
			err = errors.New("gssencmode must be disable or prefer, because GSSAPI encryption is not supported: use sslmode")
		}
	case "keepalives", "keepalives_idle", "keepalives_interval", "keepalives_count":
		err = a.setKeepAlive(name, value)
	default:
		return unneeded[name], nil
	}
	return true, err
}

func (a *Address) setKeepAlive(name, value string) error {
	n, err := strconv.ParseUint(value, 10, 15)
	switch {
	case err != nil:
		return fmt.Errorf("%s must be a number from 0 to 32767", name)
	case name == "keepalives":
		a.KeepAlive.Enable = n != 0
	case n == 0: // the default
	case name == "keepalives_idle":
		a.KeepAlive.Idle = time.Duration(n) * time.Second
	case name == "keepalives_interval":
		a.KeepAlive.Interval = time.Duration(n) * time.Second
	default:
		a.KeepAlive.Count = int(n)
	}
	return nil
}
