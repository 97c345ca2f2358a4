package dbtest

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// Pair is a primary and a standby that replicates it asynchronously, behind an address that can
// move. Its methods are the steps of a failover, and whole failovers: see [Faults]. They must not
// be called concurrently. All its servers end with the test that has created it.
type Pair struct {
	engine      engine
	address     *Proxy // from the clients to the primary
	replication *Proxy // from the standby to the primary
	pooler      *Server

	primary   *Server
	standby   *Server   // nil after a promotion
	servers   []*Server // all that have a folder, including former primaries
	databases []string  // from CreateDatabase
}

// engine has the steps that differ between PostgreSQL and MariaDB.
type engine interface {
	newPrimary() (*Server, error)
	newStandby(primary *Server, through string) (*Server, error)
	catchUp(standby, primary *Server) error
	promote(standby *Server) error
	demote(primary *Server) error
	startReadOnly(down *Server) error
	hangCommits(primary *Server) error
	hangingCommits(ctx context.Context, primary *Server, database string) (int, error)
	syncCommits(primary *Server, on bool) error
	dump(s *Server, database string) (*exec.Cmd, error) // writes to stdout
	load(s *Server, database string) (*exec.Cmd, error) // reads stdin
}

// PostgreSQLPair starts two PostgreSQL servers with streaming replication.
func PostgreSQLPair(t testing.TB) *Pair {
	t.Helper()
	testrun.NeedsServer(t, "PostgreSQL")
	return newPair(t, postgresEngine{})
}

// MariaDBPair starts two MariaDB servers that replicate the binary log. It never starts MySQL.
func MariaDBPair(t testing.TB) *Pair {
	t.Helper()
	testrun.NeedsServer(t, "MariaDB")
	return newPair(t, new(mariaDBEngine))
}

func newPair(t testing.TB, e engine) *Pair {
	t.Helper()
	primary, err := e.newPrimary()
	require.NoError(t, err)
	p := &Pair{engine: e, primary: primary, servers: []*Server{primary}}
	t.Cleanup(func() { p.closeExcept(t, nil) })
	p.address = NewProxy(t, primary.URL(""))
	p.replication = NewProxy(t, primary.URL(""))
	p.NewStandby(t)
	return p
}

func (p *Pair) closeExcept(t testing.TB, kept *Server) {
	t.Helper()
	for _, s := range p.servers {
		if s == kept {
			continue
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}
	p.servers = slices.DeleteFunc(p.servers, func(s *Server) bool { return s != kept })
}

// NewStandby prepares the pair for the next fault. It ends all servers but the primary, and starts
// a standby from a copy of the primary. Clients may write meanwhile.
func (p *Pair) NewStandby(t testing.TB) {
	t.Helper()
	p.closeExcept(t, p.primary)
	p.replication.MoveTo(p.primary.Addr())
	p.replication.Accept()
	standby, err := p.engine.newStandby(p.primary, p.replication.Address())
	require.NoError(t, err)
	p.standby = standby
	p.servers = append(p.servers, standby)
	p.CatchUp(t)
}

// Primary returns the server that was promoted last, or the first primary.
func (p *Pair) Primary() *Server { return p.primary }

// Standby returns the standby, which is read-only. It is nil from a promotion until NewStandby.
func (p *Pair) Standby() *Server { return p.standby }

// Proxy returns the address that moves, for cutting or counting its connections.
func (p *Pair) Proxy() *Proxy { return p.address }

// UsePgBouncer puts a pooler in front of a PostgreSQL pair's address. URL then leads to the pooler.
func (p *Pair) UsePgBouncer(t testing.TB, mode string) {
	t.Helper()
	p.pooler = own(t, func() (*Server, error) { return newPgBouncer(p.address.Address(), mode) })
	p.tellPooler(t, "SET default_pool_size = 80") // in session mode, each client needs a connection to the server
	p.tellPooler(t, "SET server_login_retry = 1") // by default, it waits for 15 s after a failed connection
}

func (p *Pair) tellPooler(t testing.TB, command string) {
	t.Helper()
	require.NoError(t, onPostgres(t.Context(), p.pooler.URL("pgbouncer"), command))
}

// CreateDatabase creates an empty database on both servers, and returns its name.
func (p *Pair) CreateDatabase(t testing.TB) string {
	t.Helper()
	name := "p" + strconv.Itoa(len(p.databases)+1)
	p.databases = append(p.databases, name)
	require.NoError(t, p.primary.execute("CREATE DATABASE "+name))
	p.CatchUp(t)
	return name
}

// URL returns the URL of a database at the address that moves.
func (p *Pair) URL(database string) string {
	if p.pooler != nil {
		return p.pooler.URL(database)
	}
	return p.primary.urlAt(p.address.Address(), database)
}

// CatchUp waits until the standby has all that the primary has committed so far.
func (p *Pair) CatchUp(t testing.TB) {
	t.Helper()
	require.NoError(t, p.engine.catchUp(p.standby, p.primary))
}

// StopReplication lets the standby catch up, and then cuts it off. A promotion loses all later commits.
func (p *Pair) StopReplication(t testing.TB) {
	t.Helper()
	p.CatchUp(t)
	p.replication.Refuse()
}

// ResumeReplication ends [Pair.StopReplication], and lets the standby catch up.
func (p *Pair) ResumeReplication(t testing.TB) {
	t.Helper()
	p.replication.Accept()
	p.CatchUp(t)
}

// ReplicateSynchronously makes each COMMIT on a PostgreSQL primary wait for the standby, so that the
// next promotion loses nothing that was acknowledged. The promoted server waits for no standby.
func (p *Pair) ReplicateSynchronously(t testing.TB) {
	t.Helper()
	require.NoError(t, postgresEngine{}.set(p.primary, "synchronous_standby_names", "*"))
	require.NoError(t, p.primary.execute("CHECKPOINT")) // commits wait only after the checkpointer has read the setting
	p.CatchUp(t)
}

// HangCommits makes each COMMIT on the primary wait for a synchronous standby that never answers.
// It lasts as long as that server.
func (p *Pair) HangCommits(t testing.TB) {
	t.Helper()
	require.NoError(t, p.engine.hangCommits(p.primary))
}

// AwaitHangingCommit waits until a COMMIT in a database waits for a synchronous standby.
func (p *Pair) AwaitHangingCommit(t testing.TB, database string) {
	t.Helper()
	hangs := func(ctx context.Context) error {
		n, err := p.engine.hangingCommits(ctx, p.primary, database)
		if err == nil && n == 0 {
			return fmt.Errorf("no COMMIT hangs in database %s", database)
		}
		return err
	}
	require.NoError(t, patiently(func(ctx context.Context) error { return process.Until(ctx, p.primary.Running, hangs) }))
}

// Demote makes the primary read-only. It keeps its connections.
func (p *Pair) Demote(t testing.TB) {
	t.Helper()
	require.NoError(t, p.engine.demote(p.primary))
}

// Promote makes the standby the primary, and returns the old one. It changes neither the old
// primary nor the address.
func (p *Pair) Promote(t testing.TB) (old *Server) {
	t.Helper()
	p.replication.Refuse()
	require.NoError(t, p.engine.promote(p.standby))
	old = p.primary
	p.primary = p.standby
	p.standby = nil
	return old
}

// MoveAddress sends new connections to the primary. Open connections stay where they are. A pooler
// replaces its own connections, as it does when it sees a change in DNS.
func (p *Pair) MoveAddress(t testing.TB) {
	t.Helper()
	p.address.MoveTo(p.primary.Addr())
	if p.pooler != nil {
		p.tellPooler(t, "RECONNECT")
	}
}
