package dbtest

import (
	"bytes"
	"fmt"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/process"
)

// Dump returns a consistent dump of a database, by pg_dump or mariadb-dump. MariaDB's clients also serve for MySQL.
func (s *Server) Dump(t testing.TB, database string) []byte {
	t.Helper()
	c, err := s.engine().dump(s, database)
	require.NoError(t, err)
	var dump bytes.Buffer
	c.Stdout = &dump
	require.NoError(t, runPatiently(c))
	return dump.Bytes()
}

// Load replaces the tables of a database with those of a dump, one by one. Clients that write
// meanwhile can make it fail.
func (s *Server) Load(database string, dump []byte) error {
	c, err := s.engine().load(s, database)
	if err != nil {
		return err
	}
	c.Stdin = bytes.NewReader(dump)
	return runPatiently(c)
}

func (s *Server) engine() engine {
	if s.kind.scheme == "mysql" {
		return &mariaDBEngine{}
	}
	return postgresEngine{}
}

// runPatiently runs a client that may wait for a lock forever.
func runPatiently(c *exec.Cmd) error {
	var stderr bytes.Buffer
	c.Stderr = &stderr
	child, err := process.Start(c, process.Options{Orphan: syscall.SIGKILL})
	if err != nil {
		return err
	}
	if err := patiently(child.Wait); err != nil {
		child.Kill()
		return fmt.Errorf("%s: %w\n%s", c.Path, err, &stderr)
	}
	return nil
}
