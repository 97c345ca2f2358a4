package dbtest

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// Dump returns a consistent dump of a database of the primary.
func (p *Pair) Dump(t testing.TB, database string) []byte {
	t.Helper()
	return p.primary.Dump(t, database)
}

// Load loads a dump into a database of the primary, as [Server.Load] does.
func (p *Pair) Load(database string, dump []byte) error { return p.primary.Load(database, dump) }

// Empty drops a database of the primary, and creates it again.
func (p *Pair) Empty(t testing.TB, database string) {
	t.Helper()
	require.NoError(t, p.primary.execute(fmt.Sprintf(p.primary.kind.drop, database)))
	require.NoError(t, p.primary.execute("CREATE DATABASE "+database))
}
