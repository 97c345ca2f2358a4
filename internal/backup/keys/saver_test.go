package keys_test

import (
	"database/sql"
	"log/slog"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/backup/keys"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestARunningBackupSoonHearsOfTheGapsThatAVerificationFinds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		log := waltztest.New(t, 1).Client()
		store := backup.Folder(t.TempDir())
		db, err := sql.Open("sqlite", filepath.Join(t.TempDir(), "keys.db"))
		require.NoError(t, err)
		defer db.Close()
		table := keytable.Table{DB: db, Dialect: sqldialect.SQLite}
		require.NoError(t, table.Create(ctx))
		require.NoError(t, table.Write(ctx, keytable.Swap{Name: keytable.RootRow, Content: "key1.00000000.root"}))
		saver := &keys.Saver{Tables: []keytable.Table{table}, Logger: slog.New(slog.DiscardHandler)}
		require.NoError(t, saver.Save(ctx, log, store, nil, false))

		v := keys.NewVerifier(store, backup.Outline{HasKeys: true})
		sealed := "sealed1.00000001.aaa00000000000000000000000000001.00000001.box"
		v.Visit(ctx, record.Append(nil, &record.Record{Data: []byte(sealed)}, nil))
		_, err = v.Finish(ctx)
		require.NoError(t, err)
		require.NoError(t, v.Note(ctx))
		time.Sleep(45 * time.Second) // virtual time, and before the next scan

		require.NoError(t, saver.Save(ctx, log, store, nil, false))
		require.Equal(t, 1, saver.Gaps().People())
	})
}
