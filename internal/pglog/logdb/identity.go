package logdb

import (
	"context"
	"fmt"
)

// Identify returns a lineage that only physical copies of the log share, and a name for this run of the server.
func (db *DB) Identify(ctx context.Context) (lineage, run string, err error) {
	s, err := db.Describe(ctx)
	return fmt.Sprintf("%s/%d/%s", s.SystemID, s.DatabaseOID, db.schema), fmt.Sprint(s.Started.UnixMicro()), err
}

// Endpoint returns the parts of the address that choose the database. Some proxies route by the user.
func (db *DB) Endpoint() string {
	c := db.pool.Config().ConnConfig
	return fmt.Sprintf("%s@%s:%d/%s", c.User, c.Host, c.Port, c.Database)
}
