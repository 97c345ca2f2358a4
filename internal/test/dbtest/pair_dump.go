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

// Dump returns a consistent dump of a database of the primary, by pg_dump or mariadb-dump.
func (p *Pair) Dump(t testing.TB, database string) []byte {
	t.Helper()
	c, err := p.engine.dump(p.primary, database)
	require.NoError(t, err)
	var dump bytes.Buffer
	c.Stdout = &dump
	require.NoError(t, runPatiently(c))
	return dump.Bytes()
}

// Load replaces the tables of a database of the primary with those of a dump, one by one. Clients
// that write meanwhile can make it fail.
func (p *Pair) Load(database string, dump []byte) error {
	c, err := p.engine.load(p.primary, database)
	if err != nil {
		return err
	}
	c.Stdin = bytes.NewReader(dump)
	return runPatiently(c)
}

// Empty drops a database of the primary, and creates it again.
func (p *Pair) Empty(t testing.TB, database string) {
	t.Helper()
	require.NoError(t, p.primary.execute(fmt.Sprintf(p.primary.kind.drop, database)))
	require.NoError(t, p.primary.execute("CREATE DATABASE "+database))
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
