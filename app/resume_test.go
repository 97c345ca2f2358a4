package app

import (
	"context"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/personal"
	"github.com/waltz-log/waltz/applier/service/reports"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/ops/resume"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/waltz"
)

type (
	member struct {
		ID   string
		Name personal.Text
	}
	departure struct{ ID string }
)

// club is the program notes with personal data, a report and an effect that counts its calls.
func club(env environment, mails *atomic.Int64) *program {
	p := notes(env, strings.Clone)
	p.events = append(p.events,
		service.Apply("joined", func(*service.Writes, member) {}),
		service.Apply("left", func(*service.Writes, departure) {}),
		personal.Keys(personal.ErasedBy(func(d departure) string { return d.ID })),
		service.NewReport[struct{ N int64 }]("total", reports.Select(`SELECT text, count(*) AS n FROM notes GROUP BY text`)).Event(),
		service.Effect("mail", func(context.Context, string, note) (any, error) {
			mails.Add(1)
			return nil, nil
		}))

	ofNotes := p.routes
	p.routes = func(s *service.Service, mux *http.ServeMux) {
		ofNotes(s, mux)
		mux.Handle("POST /members", service.Handle(s, func(d *service.Decision, r struct{ ID string }) error {
			return d.Put(member{r.ID, personal.Seal(d, r.ID, "a name")})
		}))
	}
	return p
}

var clubSecret = strings.Repeat("11", 32)

func execIn(t *testing.T, file, statement string) {
	t.Helper()
	db, _, err := service.OpenDB(sqlite.At(file))
	require.NoError(t, err)
	defer db.Close()
	_, err = db.ExecContext(t.Context(), statement)
	require.NoError(t, err)
}

// waltzResume returns the command of waltz for a database that has both the log and the tables.
func waltzResume(address string, output io.Writer) *resume.Command {
	asGuest := waltz.Options{Schemes: []waltz.Scheme{pglog.NewScheme(pglog.Options{Guest: true})}}
	return &resume.Command{
		DB: address, Stdout: output, Stderr: output, Complete: strings.Clone, Limit: context.WithCancel,
		Dial:     func(ctx context.Context) (*waltz.Client, error) { return waltz.Dial(ctx, address, asGuest) },
		Progress: func(context.Context, string) (func(string), func()) { return func(string) {}, func() {} },
	}
}

// planOfWaltz returns what that command lists.
func planOfWaltz(t *testing.T, address string) string {
	var output strings.Builder
	require.ErrorContains(t, waltzResume(address, &output).Run(t.Context()), "--yes")
	return output.String()
}

func TestResumePromotesADump(t *testing.T) {
	t.Parallel()
	pair := dbtest.PostgreSQLPair(t)
	var mails atomic.Int64
	in := func(database string) *program {
		url := pair.URL(database)
		return club(environment{"WALTZ_LOG": url, "WALTZ_DB": url, "WALTZ_KEYS_DB": url, "WALTZ_KEYS_SECRET": clubSecret}, &mails)
	}
	former, loaded := pair.CreateDatabase(t), pair.CreateDatabase(t)
	url, signal, wait := serving(t, in(former), "--hold-reactions")
	require.Contains(t, call("POST", url+"/notes", `{"ID":1}`), "200")
	require.Contains(t, call("POST", url+"/members", `{"ID":"ann"}`), "200")
	signal()
	require.Zero(t, wait())
	require.NoError(t, pair.Load(loaded, pair.Dump(t, former)))
	serving(t, in(loaded))

	stdout, _ := exits(t, 1, in(loaded), "resume")
	require.Regexp(t, `(?s)database: it may be a copy.*notes/mail runs, with 1 open task`, stdout)
	assert.Contains(t, stdout, "not checked:\n  whether the former production still runs")
	assert.NotContains(t, stdout, "lets notes destroy the keys", "the program lists these people itself")
	assert.Contains(t, planOfWaltz(t, pair.URL(loaded)), "lets notes destroy the keys")
	require.Zero(t, mails.Load())

	stdout, _ = exits(t, 0, in(loaded), "resume", "--yes")
	require.Contains(t, stdout, "done: promote the log's database\nnothing is held")
	require.Eventually(t, func() bool { return mails.Load() == 1 }, time.Minute, 5*time.Millisecond)
	stdout, _ = exits(t, 0, in(loaded), "verify")
	require.Contains(t, stdout, "report total: ok\nidempotency-keys: ok\npersonal-keys: ok\nno differences")
}

func TestResumePromotesNoDumpWhileProductionWritesTheArchive(t *testing.T) {
	testrun.Long(t) // it watches the archive for 15 seconds
	t.Parallel()
	pair := dbtest.PostgreSQLPair(t)
	former, loaded, archive := pair.CreateDatabase(t), pair.CreateDatabase(t), t.TempDir()
	in := func(database string) *program {
		return notes(environment{"WALTZ_LOG": pair.URL(database) + "&archive=" + archive, "WALTZ_DB": pair.URL(database)}, strings.Clone)
	}
	serving(t, in(former))
	poll.Eventually(t, func() bool {
		writer, _ := os.ReadFile(filepath.Join(archive, "writer"))
		return strings.Contains(string(writer), `"running":true`)
	}, time.Minute, 10*time.Millisecond)
	require.NoError(t, pair.Load(loaded, pair.Dump(t, former)))
	serving(t, in(loaded))

	stdout, stderr := exits(t, 1, in(loaded), "resume", "--yes")

	require.NotContains(t, stdout, "done:")
	require.Contains(t, stderr, "another writer, which is running")
}

func TestVerifyHasOneVerdictForAllChecks(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	tables, keys := filepath.Join(dir, "notes.db"), filepath.Join(dir, "keys.db")
	env := environment{"WALTZ_LOG": folderAddress(filepath.Join(dir, "log")), "WALTZ_DB": "sqlite://" + tables, "WALTZ_KEYS_DB": "sqlite://" + keys, "WALTZ_KEYS_SECRET": clubSecret}
	verify := func(code int, flags ...string) string {
		stdout, _ := exits(t, code, club(env, new(atomic.Int64)), append([]string{"verify"}, flags...)...)
		return stdout
	}
	url, signal, wait := serving(t, club(env, new(atomic.Int64)))
	require.Contains(t, call("POST", url+"/notes", `{"ID":1,"Text":"a secret"}`), "200")
	require.Contains(t, call("POST", url+"/members", `{"ID":"ann"}`), "200")
	require.Contains(t, call("GET", url+"/notes/1", ""), "200")
	db, _, err := service.OpenDB(sqlite.At(tables))
	require.NoError(t, err)
	defer db.Close()
	poll.Eventually(t, func() bool { // that read may have come from memory
		return db.QueryRowContext(t.Context(), "SELECT 1 FROM notes").Scan(new(int)) == nil
	}, time.Minute, 10*time.Millisecond)
	signal()
	require.Zero(t, wait())
	require.Contains(t, verify(0, "--output", "json"), `"checks":[{"name":"report total"},{"name":"idempotency-keys"},{"name":"personal-keys"}]`)

	// A user without a grant does not see the table either.
	execIn(t, keys, `ALTER TABLE waltz_personal_keys RENAME TO hidden`)
	require.Contains(t, verify(1), "not checked: personal-keys: the user sees no table")
	execIn(t, keys, `CREATE TABLE waltz_personal_keys (name TEXT PRIMARY KEY, content TEXT)`)
	require.Regexp(t, `personal-keys: WRONG\s+keys of personal data are missing`, verify(1))
	execIn(t, keys, `INSERT INTO waltz_personal_keys SELECT * FROM hidden`)

	execIn(t, keys, `UPDATE waltz_personal_keys SET content = 'erased' WHERE name LIKE 'person.%'`)
	require.Regexp(t, `personal-keys: WRONG\s+the key was destroyed without an erasure in this log: "ann"`, verify(1))
	require.Contains(t, verify(1, "--output", "json"), `"ok":false`)
	require.Contains(t, verify(0, "--skip", "personal-keys"), "not checked: personal-keys: --skip")
	delete(env, "WALTZ_KEYS_SECRET")
	require.Contains(t, verify(1), "not checked: personal-keys: set WALTZ_KEYS_SECRET")

	execIn(t, tables, `DELETE FROM `+reportTable(t, tables))
	require.Regexp(t, `report total: WRONG\s+the report differs from its SELECT in at least 1 row`, verify(1, "--record"))
	require.NotContains(t, verify(1), "a secret")
	require.NotContains(t, verify(1, "--output", "json"), "known_damage", "the rows are sound")
	require.Contains(t, statustest.Inspect(t, "sqlite://"+tables), `bad: A verification has found differences in ["report total"]`)

	execIn(t, tables, `DELETE FROM waltz_keys`)
	require.Regexp(t, `idempotency-keys: WRONG\s+partition 0: the service never applied`, verify(1))
}

// reportTable returns the internal table that has the counts of the report.
func reportTable(t *testing.T, file string) (name string) {
	db, _, err := service.OpenDB(sqlite.At(file))
	require.NoError(t, err)
	defer db.Close()

	const query = `SELECT m.name FROM sqlite_master m, pragma_table_info(m.name) c WHERE m.type = 'table' AND c.name = 'waltz_count'`
	require.NoError(t, db.QueryRowContext(t.Context(), query).Scan(&name))
	return name
}
