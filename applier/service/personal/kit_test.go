package personal

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

var (
	servers  dbtest.Servers
	programs testrun.Programs
)

func TestMain(m *testing.M) {
	code := servers.Run(m)
	programs.Remove()
	os.Exit(code)
}

type (
	user struct {
		ID    string `waltz:"key"`
		Name  Text
		Login Token
	}
	left struct{ ID string }
)

func events() []service.Event {
	users := service.NewTable[string, user]("users").PartitionBy(func(id string) string { return id })
	return []service.Event{
		service.Apply("joined", func(w *service.Writes, u user) { users.Put(w, u.ID, u) }, users),
		service.Apply("left", func(w *service.Writes, l left) { users.Delete(w, l.ID) }, users),
		quickKeys(byLeaving()),
	}
}

func byLeaving() Erasure { return ErasedBy(func(l left) string { return l.ID }) }

// quickKeys is like Keys, but checks the table more often.
func quickKeys(erasures ...Erasure) service.Event {
	return service.Extend(declaration{erasures, 100 * time.Millisecond})
}

func followerOf(s *service.Service) *follower { return Of(s).store.(*follower) }

// runWaltz runs the command waltz, which must succeed.
func runWaltz(t *testing.T, args ...string) {
	t.Helper()
	path, err := programs.Path("./cmd/waltz", testrun.ProgramFlags()...)
	require.NoError(t, err)
	out, err := exec.CommandContext(t.Context(), path, args...).CombinedOutput()
	require.NoError(t, err, "waltz %s: %s", args, out)
}

// countRows counts the rows of the table of keys that meet a condition.
func countRows(t *testing.T, o service.Options, where string) (n int) {
	db, _, err := service.OpenDB(o.KeysDatabase)
	require.NoError(t, err)
	defer db.Close()

	require.NoError(t, db.QueryRowContext(t.Context(), "SELECT count(*) FROM waltz_personal_keys WHERE "+where).Scan(&n))
	return n
}

func livingKeys(t *testing.T, o service.Options) int {
	return countRows(t, o, "name LIKE 'person.%' AND content LIKE 'key1.%'")
}

// awaitMarks waits until the table has a mark for all that the log has.
func awaitMarks(t *testing.T, s *service.Service) {
	t.Helper()
	for p := range followerOf(s).marks {
		eventually(t, func() bool {
			at, err := followerOf(s).catchUp(t.Context(), waltz.Partition(p))
			return err == nil && at.stored == at.seen
		})
	}
}

func newFile(t *testing.T) service.Database { return sqlite.At(filepath.Join(t.TempDir(), "test.db")) }

// newSite returns options with a new log, and with the keys in a database of their own.
func newSite(t *testing.T, system string) (service.Options, *waltztest.Log) {
	log := waltztest.New(t, 2)
	o := service.Options{
		Name: "users", Log: waltztest.Address, Schemes: []waltz.Scheme{log.Scheme()}, RequestMax: time.Minute,
		Database: newFile(t), KeysDatabase: newFile(t), KeysSecret: strings.Repeat("11", 32), Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	}

	switch system {
	case "postgresql":
		o.KeysDatabase = postgres.At(servers.PostgreSQL(t).NewDatabase(t))
	case "mariadb":
		o.KeysDatabase = mysql.At(servers.MariaDB(t).NewDatabase(t))
	}
	return o, log
}

func start(t *testing.T, o service.Options, all ...service.Event) (_ *service.Service, stop func()) {
	t.Helper()
	if all == nil {
		all = events()
	}
	s, err := service.Open(t.Context(), o, all...)
	require.NoError(t, err)

	stop = sync.OnceFunc(parallel.Start(t.Context(), func(ctx context.Context) { assert.NoError(t, s.Run(ctx)) }))
	t.Cleanup(stop)
	return s, stop
}

func tryJoin(t *testing.T, s *service.Service, key, id string) (Text, error) {
	u, _, err := service.Do(t.Context(), s, service.Request{Method: "join", Key: key, Body: id}, func(d *service.Decision) (user, error) {
		return user{id, Seal(d, id, "name of "+id), Of(d).Token("login", id)}, nil
	})
	return u.Name, err
}

func join(t *testing.T, s *service.Service, id string) Text {
	t.Helper()
	name, err := tryJoin(t, s, "", id)
	require.NoError(t, err)
	return name
}

func put(t *testing.T, s *service.Service, transaction any) {
	t.Helper()
	_, err := s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(transaction) })
	require.NoError(t, err)
}

// shown returns an opened value, "erased" or an error's text.
func shown(t *testing.T, s *service.Service, name Text) string {
	text, err := Of(s).Open(t.Context(), name)
	switch {
	case errors.Is(err, ErrErased):
		return "erased"
	case err != nil:
		return err.Error()
	}
	return text
}

// dumpKeys returns a function that takes the table back to this moment, as a failover or a restore does.
func dumpKeys(t *testing.T, o service.Options) (load func()) {
	name := "dump_" + strings.ToLower(rand.Text())
	inKeys(t, o, "CREATE TABLE "+name+" AS SELECT * FROM waltz_personal_keys")
	return func() {
		inKeys(t, o, "DELETE FROM waltz_personal_keys", "INSERT INTO waltz_personal_keys SELECT * FROM "+name)
	}
}

func inKeys(t *testing.T, o service.Options, statements ...string) {
	db, _, err := service.OpenDB(o.KeysDatabase)
	require.NoError(t, err)
	defer db.Close()

	require.NoError(t, sqltable.InTransaction(t.Context(), db, func(tx sqltable.Conn) error { return sqltable.ExecAll(t.Context(), tx, statements...) }))
}

func eventually(t *testing.T, is func() bool) {
	t.Helper()
	poll.Eventually(t, is, time.Minute, 5*time.Millisecond)
}
