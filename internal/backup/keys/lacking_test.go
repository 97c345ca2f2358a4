package keys

import (
	"database/sql"
	"fmt"
	"log/slog"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// sealedIn returns a record with a sealed value.
func sealedIn(realm int) record.Frame {
	return record.Append(nil, &record.Record{Data: fmt.Appendf(nil, "sealed1.%08x.%032x.00000001.box", realm, 1)}, nil)
}

func TestManyRealmsDoNotLengthenTheListOfLackingKeys(t *testing.T) {
	all := needs{}
	for realm := range 2 * notedMax {
		all.add(sealedIn(realm))
	}

	kept := len(all.limited())

	require.Equal(t, notedMax, kept)
}

func TestTheVerificationOfABackupWithoutKeysStopsCounting(t *testing.T) {
	v := NewVerifier(backup.Folder(t.TempDir()), backup.Outline{})
	v.pendingMax = 3

	for realm := range 10 {
		v.Visit(t.Context(), sealedIn(realm))
	}

	require.Equal(t, 3, len(v.pending)+len(v.lacking))
}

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
		saver := &Saver{Tables: []keytable.Table{table}, Logger: slog.New(slog.DiscardHandler)}
		require.NoError(t, saver.Save(ctx, log, store, nil, false))

		v := NewVerifier(store, backup.Outline{HasKeys: true})
		v.Visit(ctx, sealedIn(1))
		v.lookUp(ctx)
		require.NoError(t, v.Note(ctx))
		time.Sleep(45 * time.Second) // virtual time, and before the next scan

		require.NoError(t, saver.Save(ctx, log, store, nil, false))
		require.Equal(t, 1, saver.Gaps().People())
	})
}
