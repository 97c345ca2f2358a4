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
	migrate(0, nil)
	migrate(0, map[string]string{"WALTZ_KEYS_DB": "sqlite://" + keys})
	require.FileExists(t, keys)
}

// people returns a program with personal data.
func people(env environment) *program {
	type named struct {
		ID   int
		Name personal.Text
	}
	p := notes(env, strings.Clone)
	p.events = append(p.events, service.Apply("named", func(*service.Writes, named) {}), personal.Keys())
	p.routes = func(s *service.Service, mux *http.ServeMux) {
		mux.Handle("POST /names", service.Handle(s, func(d *service.Decision, _ struct{}) error {
			return d.Put(named{17, personal.Seal(d, "17", "Ann")})
		}))
	}
	return p
}

// nameSomebody serves until one name is committed.
func nameSomebody(t *testing.T, p *program, args ...string) {
	url, signal, wait := serving(t, p, args...)
	require.Regexp(t, "^200", call("POST", url+"/names", "{}"))
	signal()
	require.Zero(t, wait())
}

func TestOnlyDevServesWithASecretOfZeros(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	nameSomebody(t, people(nil), "dev", "--dir", dir)
	secret, zeros := strings.Repeat("5a", 32), strings.Repeat("0", 64)

	_, stderr := exits(t, 2, people(nil), "--dir", dir)
	require.Contains(t, stderr, "migrate with WALTZ_KEYS_SECRET=NEW,"+zeros)
	exits(t, 2, people(environment{"WALTZ_KEYS_SECRET": zeros}), "plan", "--log", folderAddress(dir+"/log"), "--db", "sqlite://"+dir+"/notes.db")

	exits(t, 0, people(environment{"WALTZ_KEYS_SECRET": secret + "," + zeros}), "migrate", "--dir", dir)
	nameSomebody(t, people(environment{"WALTZ_KEYS_SECRET": secret}), "--dir", dir)
}

func TestTheArchiveOfAFolderHasTheProgramsKeys(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	env := environment{
		"WALTZ_LOG": folderAddress(dir+"/log") + "?retention=1GiB&archive=" + dir + "/archive", "WALTZ_DB": "sqlite://" + dir + "/notes.db",
		"WALTZ_KEYS_DB": "sqlite://" + dir + "/secrets.db", "WALTZ_KEYS_SECRET": strings.Repeat("5a", 32),
	}

	nameSomebody(t, people(env))

	shards, err := filepath.Glob(dir + "/archive/keys/person.*/*")
	require.NoError(t, err)
	require.Len(t, shards, 1)
}

func TestTheCommandKeysListsWhoHasLostAKey(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	nameSomebody(t, people(nil), "dev", "--dir", dir)

	stdout, _ := exits(t, 0, people(nil), "keys", "missing", "--dir", dir, "--output", "json")
	require.JSONEq(t, `{"people":[]}`, stdout)
	stdout, _ = exits(t, 0, people(nil), "keys", "adopt", "--dir", dir)
	require.Contains(t, stdout, "belongs to this log")
	exits(t, 2, people(nil), "keys", "--dir", dir)

	db, _, err := service.OpenDB(sqlite.At(filepath.Join(dir, "keys", "keys.db")))
	require.NoError(t, err)
	defer db.Close()
	_, err = db.ExecContext(t.Context(), "DELETE FROM waltz_personal_keys WHERE name LIKE 'person.%'")
	require.NoError(t, err)
	stdout, _ = exits(t, 1, people(nil), "keys", "missing", "--dir", dir)
	require.Contains(t, stdout, "missing keys: 1\n\"17\"")
}
