package main

import (
	"net/url"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sqldb"
)

func TestRetentionAndBackupsOfALogInPostgreSQL(t *testing.T) {
	l := newDatabaseLog(t)
	l.says(0, "", "log append --create --log $PG x")
	l.says(1, "only a new log", "cluster retention --log $PG --retention 7d")
	printed := l.says(0, "1 MiB", "cluster retention --log $PG --retention 1MiB --archive $DIR/archive")
	require.Regexp(t, `\n0 +0 +0 +[1-9]`, printed)
	l.says(0, "", "backup run --log $PG --to $DIR/backup")

	u, err := url.Parse(l.address)
	require.NoError(t, err)
	name := u.Path[1:]
	require.NoError(t, sqldb.Exec(t.Context(), l.address, "CREATE DATABASE "+name+"_clone TEMPLATE "+name))
	ofClone := "backup run --to $DIR/backup --log " + servers.PostgreSQL(t).URL(name+"_clone")
	token := regexp.MustCompile(`--writer \w+`).FindString(l.says(1, "another writer", ofClone))
	l.says(0, "", "backup assign --to $DIR/backup "+token)
	l.says(0, "", ofClone)
	l.says(1, "another writer", "backup run --log $PG --to $DIR/backup")
}
