package compat

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// fixture is a folder of stored data, while one release writes it or another one continues on it.
type fixture struct {
	t      *testing.T
	writer release // has written the data
	runs   release // its programs run now
	system string
	dir    string
	loaded bool // its data comes from an archive

	creator *release // if set, it creates Waltz's tables in each new database

	log    string  // address of the log, once it is served
	server *daemon // serves that log

	notes map[string]json.RawMessage // what only the writer can tell
	dumps map[string]func() []byte   // of the databases on servers, by file
}

const notesFile = "notes.json"

// newFixture returns an empty fixture.
func newFixture(t *testing.T, system string, writer release) *fixture {
	f := &fixture{t: t, writer: writer, runs: writer, system: system, notes: map[string]json.RawMessage{}, dumps: map[string]func() []byte{}}
	if system != "sqlite" && system != "folder" && system != "zookeeper" {
		databaseServer(t, system) // a run without servers ends here
	}

	// The folder of t.TempDir has the test's name, which is too long for the path of a socket.
	var err error
	f.dir, err = os.MkdirTemp("", "waltz-fixture-") //nolint:usetesting // see above
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(f.dir)) })
	return f
}

// save puts the data into an archive. No program may use it any more, except the server of the log.
func (f *fixture) save(archive string) {
	if f.server != nil && f.server.Alive() {
		f.server.stop(f.t)
	}
	for file, dump := range f.dumps {
		require.NoError(f.t, os.WriteFile(file, dump(), 0o600))
	}

	notes, err := json.MarshalIndent(f.notes, "", "  ")
	require.NoError(f.t, err)
	require.NoError(f.t, os.WriteFile(f.path(notesFile), notes, 0o600))
	pack(f.t, f.dir, archive)
}

// loadFixture unpacks an archive, for the programs of a release.
func loadFixture(t *testing.T, archive, system string, writer, runs release) *fixture {
	f := newFixture(t, system, writer)
	f.runs = runs
	f.loaded = true
	unpack(t, archive, f.dir)
	require.NoError(t, json.Unmarshal(readFile(t, f.path(notesFile)), &f.notes))
	return f
}

func (f *fixture) path(name string) string { return filepath.Join(f.dir, name) }

func (f *fixture) note(name string, value any) {
	text, err := json.Marshal(value)
	require.NoError(f.t, err)
	f.notes[name] = text
}

func noted[T any](f *fixture, name string) T {
	f.t.Helper()
	require.Contains(f.t, f.notes, name)
	return decode[T](f.t, string(f.notes[name]))
}

// requireNoted checks that a value is the one that the writer has noted.
func requireNoted[T any](f *fixture, name string, value T) {
	f.t.Helper()
	require.Equal(f.t, noted[T](f, name), value, name)
}

// database returns the address of a stored database on the fixture's system. Ask only once for each name.
func (f *fixture) database(name string) string { return f.databaseOn(f.system, name) }

func (f *fixture) databaseOn(system, name string) string {
	address := f.provideDatabase(system, name)
	if f.creator != nil {
		run(f.t, f.creator.waltz(f.t), "migrate", "up", "--db", address)
	}
	return address
}

func (f *fixture) provideDatabase(system, name string) string {
	if system == "sqlite" {
		return "sqlite://" + f.path(name+".db")
	}

	server := databaseServer(f.t, system)
	address := server.NewDatabase(f.t)
	u, err := url.Parse(address)
	require.NoError(f.t, err)
	database := strings.TrimPrefix(u.Path, "/")

	file := f.path(name + ".dump")
	f.dumps[file] = func() []byte { return server.Dump(f.t, database) }
	if f.loaded {
		require.NoError(f.t, server.Load(database, readFile(f.t, file)))
	}
	return address
}

// serveLog serves the fixture's log with waltz dev.
func (f *fixture) serveLog(flags ...string) { f.serveFolder(f.path("log"), flags...) }

func (f *fixture) serveFolder(dir string, flags ...string) {
	f.t.Helper()
	address := dbtest.FreeAddress(f.t)
	args := []string{"dev", "--dir", dir, "--listen", address, "--partitions", fmt.Sprint(partitions)}
	f.server = start(f.t, f.runs.waltz(f.t), append(args, flags...)...)
	f.server.says(f.t, "waltz://", 1)
	f.log = "waltz://" + address
}

// waltz runs a command that must succeed, and returns its stdout.
func (f *fixture) waltz(args ...string) string {
	f.t.Helper()
	return run(f.t, f.runs.waltz(f.t), args...)
}

func (f *fixture) tryWaltz(args ...string) (string, error) {
	program := f.runs.waltz(f.t)
	return try(patient(f.t), program, args...)
}

// refuses runs a command that must fail for a reason.
func (f *fixture) refuses(reason string, args ...string) {
	f.t.Helper()
	_, err := f.tryWaltz(args...)
	require.ErrorContains(f.t, err, reason)
}
