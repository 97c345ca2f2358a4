package mysql

import (
	"context"
	"database/sql"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/killtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// guest is a database with a user of its own.
type guest struct {
	*testing.T
	admin                       *sql.DB
	user, address, passwordFile string
}

func newGuest(t *testing.T, server *dbtest.Server) *guest {
	addr := server.NewDatabase(t)
	g := &guest{T: t, admin: migrated(t, addr), passwordFile: filepath.Join(t.TempDir(), "password")}
	killtest.HitTables(t, g.admin)

	u, err := url.Parse(restricted(t, g.admin, addr))
	require.NoError(t, err)
	password, _ := u.User.Password()
	require.NoError(t, os.WriteFile(g.passwordFile, []byte(password), 0o600))

	g.user = u.User.Username()
	g.address = fmt.Sprintf("mysql://%s@%s%s?password_file=%s", g.user, u.Host, u.Path, url.QueryEscape(g.passwordFile))
	return g
}

func (g *guest) exec(statement string) {
	_, err := g.admin.Exec(statement)
	require.NoError(g, err)
}

func (g *guest) sessions() [][]string {
	ids, err := sqltable.Strings(g.Context(), sqltable.Standard(g.admin), 1, "SELECT id FROM information_schema.processlist WHERE user = ?", g.user)
	require.NoError(g, err)
	return ids
}

func (g *guest) endSessions() {
	for _, id := range g.sessions() {
		_, _ = g.admin.Exec("KILL " + id[0]) // it may have ended
	}
}

func (g *guest) shared(readers int) *sql.DB {
	db, err := OpenShared(g.address, readers)
	require.NoError(g, err)
	g.Cleanup(func() { db.Close() })
	return db
}

func (g *guest) view(log applier.Log) *running {
	return run(g.T, log, g.address, applier.Options{Migrate: applier.MigrateCheck})
}

func TestSlowReadersLeaveRoomWithinTheLimitOfTheProcess(t *testing.T) {
	t.Parallel()
	g := newGuest(t, servers.MariaDB(t))
	g.address += "&pool_total_conns=4"
	for range 2 {
		slow, err := g.shared(8).Conn(t.Context())
		require.NoError(t, err)
		defer slow.Close()
	}

	v := g.view(killtest.HitLog(8, 20))
	for p := range waltz.Partition(8) {
		v.wait(p, 19)
	}

	require.LessOrEqual(t, len(g.sessions()), 4)
	short, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	require.ErrorIs(t, g.shared(8).PingContext(short), context.DeadlineExceeded)

	private, err := OpenDB(g.address)
	require.NoError(t, err)
	defer private.Close()
	for range 4 {
		conn, err := private.Conn(t.Context())
		require.NoError(t, err)
		defer conn.Close()
	}
}

func TestWorkWaitsAtTheLimitOfTheServer(t *testing.T) {
	t.Parallel()
	g := newGuest(t, servers.MariaDB(t))
	g.exec("ALTER USER " + g.user + " WITH MAX_USER_CONNECTIONS 2")
	pools := []*sql.DB{g.shared(0), g.shared(0), g.shared(0)}

	var work sync.WaitGroup
	for i := range 24 {
		work.Go(func() {
			_, err := pools[i%len(pools)].Exec("DO SLEEP(0.01)")
			assert.NoError(t, err)
		})
	}
	work.Wait()
}

func TestUnusedConnectionsAreClosed(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	g := newGuest(t, servers.MariaDB(t))
	db := g.shared(0)
	var work sync.WaitGroup
	for range 4 {
		work.Go(func() { db.Exec("DO SLEEP(0.2)") })
	}
	work.Wait()

	require.Greater(t, len(g.sessions()), 1)
	require.Eventually(t, func() bool { return db.Ping() == nil && len(g.sessions()) == 1 }, patience, 200*time.Millisecond)
}

func TestAViewOutlivesItsPassword(t *testing.T) {
	t.Parallel()
	g := newGuest(t, servers.MariaDB(t))
	log := killtest.HitLog(1, 10)
	v := g.view(log)
	v.wait(0, 9)

	g.exec("ALTER USER " + g.user + " IDENTIFIED BY 'renewed'")
	hits := 10
	require.Eventually(t, func() bool {
		g.endSessions() // a login that was under way becomes a session only now, and the view may use it
		killtest.AppendHits(log, 0, hits, hits+1)
		hits++
		return strings.Contains(fmt.Sprintf("%+v", v.Status()[0].Fault), "Access denied")
	}, patience, 50*time.Millisecond)
	require.NoError(t, os.WriteFile(g.passwordFile, []byte("renewed\n"), 0o600))

	v.wait(0, hits-1)
}

func TestAServiceAndItsNextVersionGetThePasswordFromAHook(t *testing.T) {
	t.Parallel()
	address := strings.Replace(servers.MariaDB(t).NewDatabase(t), ":"+dbtest.Password+"@", "@", 1)
	hook := func(context.Context) (string, error) { return dbtest.Password, nil }
	o := service.Options{Name: "notes", Log: waltztest.Address, Schemes: []waltz.Scheme{waltztest.New(t, 1).Scheme()}, Database: AtWithPassword(address, hook)}
	type note struct{ Text string }
	notes := service.NewTable[string, note]("notes")
	noted := service.Apply("noted", func(w *service.Writes, n note) { notes.Put(w, n.Text, n) }, notes)

	for o.Version = 1; o.Version <= 2; o.Version++ {
		s, err := service.Open(t.Context(), o, noted)
		require.NoError(t, err)
		require.NoError(t, s.Close())
	}
}

func TestAViewContinuesAfterAReadOnlyTime(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	g := newGuest(t, dbtest.MariaDB(t))
	log := killtest.HitLog(1, 1)
	v := g.view(log)
	v.wait(0, 0)

	// With the second form, a session stays read-only.
	for i, freeze := range [][2]string{{"read_only = 1", "read_only = 0"}, {"TRANSACTION READ ONLY", "TRANSACTION READ WRITE"}} {
		g.exec("SET GLOBAL " + freeze[0])
		g.endSessions()
		killtest.AppendHits(log, 0, i+1, i+2)
		short, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		require.ErrorIs(t, v.WaitFor(short, 0, waltz.ID(i+1)), context.DeadlineExceeded)
		cancel()

		g.exec("SET GLOBAL " + freeze[1])
		v.wait(0, i+1)
	}
}
