package app

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/personal"
	"github.com/waltz-log/waltz/applier/sqlite"
)

func TestTheKeysOfAFolderAreOnlyForItsLog(t *testing.T) {
	t.Parallel()
	migrate := func(code int, env map[string]string, args ...string) string {
		p := notes(env, strings.Clone)
		p.events = append(p.events, personal.Keys())
		_, stderr := exits(t, code, p, append([]string{"migrate", "--dir", t.TempDir()}, args...)...)
		return stderr
	}
	keys := filepath.Join(t.TempDir(), "keys.db")

	require.Contains(t, migrate(1, nil, "--log", folderAddress(t.TempDir())), "set WALTZ_KEYS_DB")
	require.Contains(t, migrate(0, nil), "all zeros")
	require.NotContains(t, migrate(0, map[string]string{"WALTZ_KEYS_DB": "sqlite://" + keys}), "all zeros")
	require.FileExists(t, keys)
}

func TestTheCommandKeysListsWhoHasLostAKey(t *testing.T) {
	t.Parallel()
	type named struct {
		ID   int
		Name personal.Text
	}
	people := func() *program {
		p := notes(nil, strings.Clone)
		p.events = append(p.events, service.Apply("named", func(*service.Writes, named) {}), personal.Keys())
		p.routes = func(s *service.Service, mux *http.ServeMux) {
			mux.Handle("POST /names", service.Handle(s, func(d *service.Decision, _ struct{}) error {
				return d.Put(named{17, personal.Seal(d, "17", "Ann")})
			}))
		}
		return p
	}
	dir := t.TempDir()
	url, signal, wait := serving(t, people(), "dev", "--dir", dir)
	answer, err := http.Post(url+"/names", "application/json", strings.NewReader("{}"))
	require.NoError(t, err)
	require.NoError(t, answer.Body.Close())
	signal()
	require.Zero(t, wait())

	stdout, _ := exits(t, 0, people(), "keys", "missing", "--dir", dir, "--output", "json")
	require.JSONEq(t, `{"people":[]}`, stdout)
	stdout, _ = exits(t, 0, people(), "keys", "adopt", "--dir", dir)
	require.Contains(t, stdout, "belongs to this log")
	exits(t, 2, people(), "keys", "--dir", dir)

	db, _, err := service.OpenDB(sqlite.At(filepath.Join(dir, "keys", "keys.db")))
	require.NoError(t, err)
	defer db.Close()
	_, err = db.ExecContext(t.Context(), "DELETE FROM waltz_personal_keys WHERE name LIKE 'person.%'")
	require.NoError(t, err)
	stdout, _ = exits(t, 1, people(), "keys", "missing", "--dir", dir)
	require.Contains(t, stdout, "missing keys: 1\n\"17\"")
}
