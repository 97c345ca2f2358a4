package legacy

import (
	"bufio"
	"context"
	"database/sql"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

type opener func(context.Context, service.Options) (*service.Service, error)

var ways = map[string]opener{"tables": Open, "own SQL": OpenWithSQL}

const rowCount = 600

// oldDatabase makes old.db, with nulls, empty texts, quotes and the largest numbers.
func oldDatabase(t *testing.T, dir string) *sql.DB {
	old := openDB(t, dir, "old.db")
	_, err := old.ExecContext(t.Context(), createAccounts+fmt.Sprintf(`;
		WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d)
		INSERT INTO accounts SELECT i * 7 - 100, CASE i %% 3 WHEN 0 THEN 9223372036854775807 - i ELSE -i END,
			CASE i %% 4 WHEN 0 THEN NULL WHEN 1 THEN '' ELSE 'it''s <"größer"> 🙂' || char(13, 10) || i END FROM n`, rowCount))
	require.NoError(t, err)
	return old
}

func openDB(t *testing.T, dir, file string) *sql.DB {
	db, err := sqlite.OpenDB(filepath.Join(dir, file))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}

func dump(t *testing.T, db *sql.DB) (all string) {
	const query = `SELECT coalesce(group_concat(quote(id) || ',' || quote(balance) || ',' || quote(note), char(10) ORDER BY id), '') FROM accounts`
	require.NoError(t, db.QueryRowContext(t.Context(), query).Scan(&all))
	return all
}

func onDisk(dir, file string) service.Options {
	return service.Options{Name: "accounts", Log: "file://" + filepath.Join(dir, "log"), Schemes: []waltz.Scheme{embedded.Scheme}, Database: sqlite.At(filepath.Join(dir, file))}
}

func inMemory(log *waltztest.Log, dir, file string) service.Options {
	return service.Options{Name: "accounts", Log: waltztest.Address, Schemes: []waltz.Scheme{log.Scheme()}, Database: sqlite.At(filepath.Join(dir, file))}
}

func run(t *testing.T, open opener, o service.Options) (_ *service.Service, stop func()) {
	s, err := open(t.Context(), o)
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

func TestAnImportIsKilledAndRepeated(t *testing.T) {
	testrun.Long(t)
	if dir := os.Getenv("IMPORT_DIR"); dir != "" { // this is the process that is killed
		s, _ := run(t, ways[os.Getenv("IMPORT_WAY")], onDisk(dir, "new.db"))
		require.NoError(t, Import(t.Context(), s, openDB(t, dir, "old.db"), func(rows int) {
			if rows == rowCount/2 {
				fmt.Println("half")
				_, _ = io.Copy(io.Discard, os.Stdin)
			}
		}))
		return
	}
	for way, open := range ways {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			old := oldDatabase(t, dir)
			killHalfway(t, dir, way)

			s, stop := run(t, open, onDisk(dir, "new.db"))
			end, err := s.Log().HighWaterMark(t.Context(), 0)
			require.NoError(t, err)
			require.True(t, end > 0 && end < rowCount/2, end)
			require.NoError(t, Import(t.Context(), s, old, func(int) {}))
			end, err = s.Log().HighWaterMark(t.Context(), 0)
			require.NoError(t, err)
			require.EqualValues(t, rowCount-1, end, "each row is in the log once")
			stop()
			require.Equal(t, dump(t, old), dump(t, openDB(t, dir, "new.db")))

			s, _ = run(t, open, onDisk(dir, "rebuilt.db"))
			require.NoError(t, s.CatchUp(t.Context()))
			require.Equal(t, dump(t, old), dump(t, openDB(t, dir, "rebuilt.db")))
		})
	}
}

func killHalfway(t *testing.T, dir, way string) {
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestAnImportIsKilledAndRepeated$")
	cmd.Env = append(os.Environ(), "IMPORT_DIR="+dir, "IMPORT_WAY="+way)
	_, err := cmd.StdinPipe() // it waits for that
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	line, _ := bufio.NewReader(out).ReadString('\n')
	require.Equal(t, "half\n", line)
	require.NoError(t, cmd.Process.Kill())
	require.Error(t, cmd.Wait())
}

func TestARowThatDoesNotFitIsNamed(t *testing.T) {
	dir := t.TempDir()
	old := oldDatabase(t, dir)
	_, err := old.ExecContext(t.Context(), `UPDATE accounts SET note = CAST(x'4dfc6c6c6572' AS TEXT) WHERE id = 5`) // Latin-1
	require.NoError(t, err)
	s, _ := run(t, Open, inMemory(waltztest.New(t, 1), dir, "new.db"))
	require.ErrorContains(t, Import(t.Context(), s, old, func(int) {}), "import account 5: ")

	_, err = old.ExecContext(t.Context(), `UPDATE accounts SET note = 'für' WHERE id = 5`)
	require.NoError(t, err)
	require.NoError(t, Import(t.Context(), s, old, func(int) {}))
	require.Equal(t, dump(t, old), dump(t, openDB(t, dir, "new.db")))

	_, err = old.ExecContext(t.Context(), `UPDATE accounts SET note = 'changed' WHERE id = 5`)
	require.NoError(t, err)
	require.ErrorIs(t, Import(t.Context(), s, old, func(int) {}), service.ErrKeyReused)
}

func TestOldTablesInPlaceAreLostInARebuild(t *testing.T) {
	dir, log := t.TempDir(), waltztest.New(t, 1)
	oldDatabase(t, dir)
	inPlace := func(ctx context.Context, o service.Options) (*service.Service, error) {
		return service.Open(ctx, o, importedWithSQL)
	}
	s, stop := run(t, inPlace, inMemory(log, dir, "old.db"))
	balance, err := balances.Get(t.Context(), s, -93)
	require.NoError(t, err)
	require.EqualValues(t, -1, balance, "it seems to work")
	stop()

	s, _ = run(t, OpenWithSQL, inMemory(log, dir, "rebuilt.db"))
	require.NoError(t, s.CatchUp(t.Context()))
	require.Empty(t, dump(t, openDB(t, dir, "rebuilt.db")))

	_, err = Open(t.Context(), inMemory(log, dir, "old.db"))
	require.ErrorContains(t, err, "a table accounts that Waltz has not made")
}
