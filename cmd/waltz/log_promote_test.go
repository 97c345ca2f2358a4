package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/waltz"
)

// loggingTo returns the options of an instance whose log may be in PostgreSQL.
func loggingTo(output *lines) service.Options {
	logger := slog.New(slog.NewTextHandler(output, nil))
	return service.Options{Logger: logger, Schemes: []waltz.Scheme{pglog.NewScheme(pglog.Options{Logger: logger})}}
}

func awaitMatch(t *testing.T, pattern string, text func() string) {
	t.Helper()
	poll.EventuallyWithT(t, func(c *assert.CollectT) { assert.Regexp(c, pattern, text()) }, time.Minute, 20*time.Millisecond)
}

func outputOf(args ...string) func() string {
	return func() string {
		stdout, stderr, _ := runHere(args)
		return stdout + stderr
	}
}

func TestARecoveryIsHeldDespiteAnAnnouncement(t *testing.T) {
	t.Parallel()
	pair := dbtest.PostgreSQLPair(t)
	for _, c := range []struct {
		name    string
		recover func(t *testing.T, database string)
	}{
		{"on Neon", func(t *testing.T, database string) {
			require.NoError(t, sqldb.Exec(t.Context(), pair.URL(database), "ALTER DATABASE "+database+" SET neon.timeline_id = 'b'"))
			require.NoError(t, pair.Primary().Stop())
			require.NoError(t, pair.Primary().Start())
		}},
		{"to a target", func(t *testing.T, database string) {
			pair.CatchUp(t)
			require.NoError(t, sqldb.Exec(t.Context(), pair.Standby().URL(database), "ALTER SYSTEM SET recovery_target_name = 'point'"))
			require.NoError(t, sqldb.Exec(t.Context(), pair.Standby().URL(database), "ALTER SYSTEM SET recovery_target_action = 'promote'"))
			require.NoError(t, pair.Standby().Stop())
			require.NoError(t, pair.Standby().Start())
			require.NoError(t, sqldb.Exec(t.Context(), pair.URL(database), "SELECT pg_create_restore_point('point'), pg_switch_wal()"))
			pair.Proxy().MoveTo(pair.Standby().Addr())
		}},
	} {
		database := pair.CreateDatabase(t)
		t.Run(c.name, func(t *testing.T) {
			db := pair.URL(database)
			require.NoError(t, sqldb.Exec(t.Context(), db, "ALTER DATABASE "+database+" SET neon.timeline_id = 'a'"))
			p := &payouts{t: t, done: map[string]string{}}
			var output lines
			s, stop := p.start(payoutLog{address: db}, db, loggingTo(&output))
			p.ask(s, "", 1)
			p.awaitCalls(2)
			stop()
			commandSays(t, 0, "", "log", "promote", "--log", db, "--move-to", db)

			c.recover(t, database)
			s, _ = p.start(payoutLog{address: db}, db, loggingTo(&output))
			p.ask(s, "", 2)

			awaitMatch(t, "ERROR.*may be a copy", output.String)
			awaitMatch(t, "reactions +bad", outputOf("status", "--log", db, "--db", db))
			commandSays(t, 0, "", "log", "promote", "--log", db)
			p.awaitCalls(4)
		})
	}
}

func TestProcessesThatStartDuringASwitchoverWaitAndThenWork(t *testing.T) {
	t.Parallel()
	testrun.Also(testrun.OnMySQL)
	for name, newPair := range map[string]func(testing.TB) *dbtest.Pair{
		"log": dbtest.PostgreSQLPair, "postgresql": dbtest.PostgreSQLPair, "mariadb": dbtest.MariaDBPair,
	} {
		t.Run(name, func(t *testing.T) {
			if name != "log" {
				testrun.Long(t)
			}
			t.Parallel()
			pair := newPair(t)
			db := pair.URL(pair.CreateDatabase(t))
			p := &payouts{t: t, done: map[string]string{}}
			log := payoutLog{address: db}
			if name != "log" {
				log = p.serveLog(t.TempDir())
			}
			s, stop := p.start(log, db, loggingTo(new(lines)))
			p.ask(s, "", 1)
			p.awaitCalls(2)
			stop()
			file := askedSink(t, log.address, db)
			commandSays(t, 0, "", "sink", "rebuild", file)
			held := loggingTo(new(lines))
			held.HoldReactions = true
			s, stop = p.start(log, db, held)
			p.ask(s, "", 77)
			stop()
			if name == "log" {
				commandSays(t, 0, "", "log", "promote", "--log", db, "--move-to", db)
			}
			pair.CatchUp(t)
			pair.Proxy().MoveTo(pair.Standby().Addr())
			pair.Proxy().Cut()

			var instance, sink lines
			defer parallel.Start(t.Context(), func(ctx context.Context) {
				o := loggingTo(&instance)
				events := p.declare(log, db, &o)
				if s, err := service.Open(ctx, o, events...); assert.NoError(t, err) {
					assert.NoError(t, s.Run(ctx))
				}
			})()
			defer parallel.Start(t.Context(), func(ctx context.Context) {
				assert.NoError(t, run(ctx, []string{"sink", "run", file}, strings.NewReader(""), &sink, &sink))
			})()
			const refused = "standby|read.only|bad connection" // MySQL's driver drops a connection that can't write
			awaitMatch(t, refused, instance.String)
			awaitMatch(t, refused, sink.String)
			if name == "log" {
				require.Regexp(t, `^[^\n]*open the log in \S+ the server is a standby`, outputOf("log", "seal", "--log", db)(), "a command does not wait")
			}
			pair.Promote(t)

			p.awaitCalls(4)
			awaitMatch(t, "77,78", outputOf("sink", "export", file))
		})
	}
}

// askedSink writes the file of a sink that lists the requests for payouts.
func askedSink(t *testing.T, log, db string) string {
	file := filepath.Join(t.TempDir(), "asked.yaml")
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, `sink: asked
source: { log: %q, kinds: { asked: { From: int64, To: int64 } } }
target: %q
errors: { data: dead_letter }
views: [{ table: asked, key: { payer: d.From }, set: { payee: d.To } }]
`, log, db), 0o600))
	return file
}
