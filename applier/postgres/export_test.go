package postgres

import "testing"

// EmptyDatabase returns the address of a new database on the server that this package's tests share.
func EmptyDatabase(t *testing.T) string {
	t.Helper()
	return servers.PostgreSQL(t).NewDatabase(t)
}
