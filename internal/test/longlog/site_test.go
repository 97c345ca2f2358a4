package longlog

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/base64"
	"encoding/json"
	"math/rand/v2"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/waltz"
)

const accountCount = 10_000

// site is a log in PostgreSQL, and a database in which version 1 of the service and of the sink have seen no event.
type site struct {
	job
	t testing.TB
}

func newSite(t testing.TB, system string) site {
	s := site{t: t, job: job{Log: servers.PostgreSQL(t).NewDatabase(t), Version: 1}}
	s.DB = s.Log
	if system == "mariadb" {
		s.DB = servers.MariaDB(t).NewDatabase(t)
	}

	require.NoError(t, s.do(t.Context()))
	require.NoError(t, s.buildSink(t.Context()))
	return s
}

func (s site) version(n int) site {
	s.Version = n
	return s
}

// seed appends transfers with the keys and locks of real requests, which is much faster than making those.
func (s site) seed(count int, edit func(n int, t *transfer)) {
	log, err := s.dial(s.t.Context())
	require.NoError(s.t, err)
	defer log.Close()

	// This waits until the partition is open, which AppendBatch does not.
	_, err = log.HighWaterMark(s.t.Context(), 0)
	require.NoError(s.t, err)

	source := rand.NewChaCha8([32]byte{})
	random := rand.New(source)
	var batch []waltz.Transaction
	for n := range count {
		key := make([]byte, 18)
		source.Read(key)
		t := transfer{ID: uuid.Must(uuid.NewRandomFromReader(source)), Payer: random.Int64N(accountCount), Amount: 1 + random.Int64N(1000)}
		t.Payee = (t.Payer + 1 + random.Int64N(accountCount-1)) % accountCount
		edit(n, &t)

		tx := waltz.Transaction{Header: waltz.NewKind[any]("transferred").Header, Key: "caller:" + base64.RawURLEncoding.EncodeToString(key)}
		tx.Data, _ = json.Marshal(t)
		tx.Unseen = waltz.ID(n - len(batch))
		type name = waltz.LockName
		for _, lock := range []waltz.LockID{
			name("accounts").Int(t.Payer), name("accounts").Int(t.Payee), name("transfers").Text(t.ID.String()),
			name("waltz.service").Text("bank"), name("waltz.version").Int(1), name("waltz.count").Int(2),
			name("waltz.changes").Text("accounts"), name("waltz.changes").Text("transfers"),
		} {
			tx.Locks = append(tx.Locks, lock.Append())
		}

		batch = append(batch, tx)
		for len(batch) == 2000 || n == count-1 && len(batch) > 0 {
			ids, err := log.AppendBatch(s.t.Context(), 0, batch)
			require.NoError(s.t, err)
			batch = batch[len(ids):]
		}
	}
}

// outcome describes a process that has ended.
type outcome struct {
	output    string
	took, cpu time.Duration
}

// run runs a command in a process of its own.
func (s site) run(command string) outcome {
	s.Command = command
	settings, _ := json.Marshal(s.job)
	process := exec.CommandContext(s.t.Context(), os.Args[0])
	process.Env = append(os.Environ(), jobVariable+"="+string(settings))

	began := time.Now()
	output, err := process.CombinedOutput()
	if s.KillAt > 0 {
		require.ErrorContains(s.t, err, "killed", "%s", output)
	} else {
		require.NoError(s.t, err, "%s", output)
	}
	return outcome{string(bytes.TrimSpace(output)), time.Since(began), process.ProcessState.UserTime() + process.ProcessState.SystemTime()}
}

func (s site) value(query string) (result string) {
	require.NoError(s.t, sqldb.With(s.DB, func(db *sql.DB) error { return db.QueryRowContext(s.t.Context(), query).Scan(&result) }))
	return result
}

// schemas returns the places of the sink's tables, and of those of the service's version 2.
func (s site) schemas() (first, second string) {
	first = "public"
	if s.DB != s.Log {
		first = s.value("SELECT database()")
	}
	return first, first + "_v2"
}

func pay(ctx context.Context, s *service.Service, payer int64) error {
	_, err := s.Decide(ctx, uuid.NewString(), func(d *service.Decision) error {
		if _, _, err := accounts.Find(d, payer); err != nil {
			return err
		}
		return d.Put(transfer{d.NewID(), payer, payer + 1, 1})
	})
	return err
}
