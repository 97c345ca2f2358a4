package privacy

import (
	"bytes"
	"context"
	"encoding/base64"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/waltz"
)

func run(t *testing.T, dir, database string) (_ *service.Service, stop func()) {
	s, err := Open(t.Context(), service.Options{
		Name: "tickets", Log: "file://" + filepath.Join(dir, "log"), Schemes: []waltz.Scheme{embedded.Scheme},
		Database: sqlite.At(filepath.Join(dir, database, "tickets.db")), RequestMax: time.Minute,
	})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- s.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		require.NoError(t, <-ended)
	})
	t.Cleanup(stop)
	return s, stop
}

// found returns which of some texts are in any file of a folder.
func found(t *testing.T, dir string, texts ...string) map[string]bool {
	all := map[string]bool{}
	require.NoError(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		for _, text := range texts {
			if bytes.Contains(data, []byte(text)) {
				all[text] = true
			}
		}
		return err
	}))
	return all
}

func TestAnErasedNameIsGoneAndTheSeatStaysSold(t *testing.T) {
	const name, other, seat = "The First Customer", "The Other Customer", "balcony-12"
	ctx, dir := t.Context(), t.TempDir()
	db, err := sqlite.OpenDB(filepath.Join(t.TempDir(), "keys.db"))
	require.NoError(t, err)
	defer db.Close()
	_, err = db.ExecContext(ctx, CreateKeys)
	require.NoError(t, err)
	keys := Keys{db}
	requireName := func(s *service.Service, seat, want string) {
		got, err := NameOn(ctx, s, keys, seat)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}

	s, stop := run(t, dir, "first")
	require.NoError(t, Sell(ctx, s, keys, "k1", seat, 17, name))
	require.NoError(t, Sell(ctx, s, keys, "k1", seat, 17, name), "a repeated request is the same, though its sealed name differs")
	require.NoError(t, Sell(ctx, s, keys, "k2", "stalls-1", 18, other))
	requireName(s, seat, name)
	var secret []byte
	require.NoError(t, db.QueryRowContext(ctx, `SELECT secret FROM person_keys WHERE person = 17`).Scan(&secret))

	require.NoError(t, keys.Erase(ctx, 17))
	for _, database := range []string{"first", "rebuilt"} {
		if database == "rebuilt" {
			s, stop = run(t, dir, database)
		}
		requireName(s, seat, "(erased)")
		requireName(s, "stalls-1", other)
		require.Equal(t, service.CodeDeclined, s.CodeOf(Sell(ctx, s, keys, "k3", seat, 18, other)))
		require.ErrorIs(t, Sell(ctx, s, keys, "k4", "stalls-2", 17, name), ErrErased)
		require.NoError(t, s.CatchUp(ctx))
		stop()
	}

	inJSON := base64.StdEncoding.EncodeToString
	for _, folder := range []string{"log", "first", "rebuilt"} {
		texts := found(t, filepath.Join(dir, folder), seat, name, inJSON([]byte(name)), string(secret), inJSON(secret))
		require.Equal(t, map[string]bool{seat: true}, texts, folder)
	}
}
