package heartbeat_test

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/migrations"
)

func TestLifeOfARow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "app.db")
		db, err := sqlite.OpenDB(file)
		require.NoError(t, err)
		defer db.Close()
		conn := sqltable.Standard(db)
		subject := heartbeat.Subject{Kind: heartbeat.Service, Name: "shop", Version: 1}
		var output strings.Builder
		start := func(instance string, starting bool) *heartbeat.Writer {
			own, err := sqlite.OpenDB(file)
			require.NoError(t, err)
			return heartbeat.Start(heartbeat.Options{
				Subject: subject, Instance: instance, DB: own, OwnsDB: true, Dialect: sqldialect.SQLite, Board: new(retry.Board),
				Logger: slog.New(slog.NewTextHandler(&output, nil)),
				State:  func(context.Context) heartbeat.State { return heartbeat.State{Starting: starting} },
			})
		}
		later := func() []heartbeat.Beat {
			time.Sleep(2 * heartbeat.Interval)
			synctest.Wait()
			all, err := heartbeat.Read(t.Context(), conn, sqldialect.SQLite, subject)
			require.NoError(t, err)
			return all
		}
		exec := func(statements ...string) { require.NoError(t, sqltable.ExecAll(t.Context(), conn, statements...)) }

		w := start("ready", false)
		defer w.Stop(nil)
		require.Empty(t, later())
		require.Equal(t, 1, strings.Count(output.String(), "waltz migrate up"))
		m, err := migrations.New(db, migrations.SQLite, migrations.Options{})
		require.NoError(t, err)
		for range 2 {
			exec("DROP TABLE IF EXISTS waltz_heartbeats")
			_, err = m.Up(t.Context())
			require.NoError(t, err)
			require.True(t, later()[0].Alive())
		}

		// A heartbeat between the two steps of a dump does not break its load.
		const age = "UPDATE waltz_heartbeats SET beat_at = beat_at - 3600000"
		exec(age, "CREATE TABLE dump AS SELECT * FROM waltz_heartbeats", "DELETE FROM waltz_heartbeats")
		require.Len(t, later(), 1)
		exec("INSERT INTO waltz_heartbeats SELECT * FROM dump")
		require.Len(t, later(), 1)

		// Failed starts remove each other, but not the last process that was ready.
		w.Stop(nil)
		for _, instance := range []string{"first", "second"} {
			exec(age)
			start(instance, true).Stop(errors.New("the port is in use"))
		}
		all := later()
		require.Len(t, all, 2)
		require.Equal(t, "the port is in use", all[0].Error)
		require.False(t, all[0].Alive())
		require.Equal(t, "ready", all[1].Instance)
	})
}
