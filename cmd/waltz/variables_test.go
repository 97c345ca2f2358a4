package main

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	variableLog = "zk://127.0.0.1:1/variable"
	variableDB  = "sqlite:///variable/a.db"
	flagLog     = "zk://127.0.0.1:1/flag"
	flagDB      = "sqlite:///flag/a.db"
)

// addressesOf returns the log and the database on which a command would act. It runs only the checks of
// the flags, and connects to nothing.
func addressesOf(t *testing.T, path string, flags ...string) (log, db string) {
	cmd, _ := findCommand(t, strings.Fields(path)[1:]...)
	cmd.SetErr(io.Discard)
	require.NoError(t, cmd.ParseFlags(flags))
	_ = cmd.PreRunE(cmd.Command, nil) // other flags may be missing
	if strings.Contains(cmd.Use, "FILE") && strings.HasPrefix(path, "waltz sink ") && cmd.Name() != "lint" {
		s, err := loadSink(&cmd.invocation, writeSink(t, t.TempDir(), "", ""))
		require.NoError(t, err)
		return s.Log(), s.DB()
	}
	value := func(name string) string {
		if f := cmd.Flag(name); f != nil {
			return strings.Trim(f.Value.String(), "[]")
		}
		return ""
	}
	if cmd.Flag("zk") != nil {
		return metadataAddress(&cmd.invocation), value("db")
	}
	return value("log"), value("db")
}

// writeSink writes a sink file with some addresses, which may be "".
func writeSink(t *testing.T, dir, log, db string) string {
	text := "sink: s\nviews: [{ table: t, key: { a: d.a }, count: n }]\nsource:\n  record: { a: int64 }\n"
	if log != "" {
		text += "  log: " + log + "\n"
	}
	if db != "" {
		text += "target: " + db + "\n"
	}
	file := filepath.Join(dir, "s.yaml")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

func TestEveryCommandTakesItsAddressesFromVariables(t *testing.T) {
	t.Setenv("WALTZ_LOG", variableLog)
	t.Setenv("WALTZ_DB", variableDB)
	eachCommand(newRoot(), func(cmd *command) {
		path := cmd.CommandPath()
		var wantLog, wantDB string
		// These work without an address, and must go on doing the same. Benchmarks write too much, and compare needs two databases.
		if !slices.Contains([]string{"waltz sink test", "waltz sink lint", "waltz service compare"}, path) && !strings.HasPrefix(path, "waltz bench") {
			if cmd.Flag("log") != nil {
				wantLog = variableLog
			}
			if cmd.Flag("db") != nil && path != "waltz cluster retention" {
				wantDB = variableDB
			}
		}
		if !cmd.HasSubCommands() {
			log, db := addressesOf(t, path)
			require.Equal(t, []string{wantLog, wantDB}, []string{log, db}, path)
		}
		if strings.HasPrefix(path, "waltz cluster ") && !cmd.HasSubCommands() {
			require.NotEmpty(t, wantLog, path)
			log, _ := addressesOf(t, path, "--metadata", "file:///flag")
			require.Equal(t, "file:///flag", log, path)
		}
		if cmd.Flag("log") != nil {
			log, _ := addressesOf(t, path, "--log", flagLog)
			require.Equal(t, flagLog, log, path)
			log, _ = addressesOf(t, path, "--log=")
			require.Empty(t, log, "%s: an unset variable of a script", path)
		}
		if cmd.Flag("db") != nil {
			_, db := addressesOf(t, path, "--db", flagDB)
			require.Equal(t, flagDB, db, path)
			_, db = addressesOf(t, path, "--db=")
			require.Empty(t, strings.Trim(db, `"`), "%s: an unset variable of a script", path)
		}
	})
}

func TestAVariableDoesNotChangeACommandLineThatIsComplete(t *testing.T) {
	t.Setenv("WALTZ_LOG", variableLog)
	t.Setenv("WALTZ_DB", variableDB)
	for _, path := range []string{"waltz service status", "waltz reaction list"} {
		log, _ := addressesOf(t, path, "--db", flagDB)
		require.Empty(t, log, path)
	}
	log, _ := addressesOf(t, "waltz cluster status", "--server", "127.0.0.1:1")
	require.Empty(t, log)

	file := writeSink(t, t.TempDir(), flagLog, flagDB)
	sink, _ := findCommand(t, "sink")
	for _, cmd := range sink.children {
		if !strings.Contains(cmd.Use, "FILE") {
			continue
		}
		require.NoError(t, cmd.ParseFlags(nil))
		require.NoError(t, cmd.PreRunE(cmd.Command, nil))
		s, err := loadSink(&cmd.invocation, file)
		if cmd.Flag("log") != nil {
			require.ErrorContains(t, err, "unset WALTZ_LOG", cmd.Name())
		}
		if cmd.Flag("db") != nil && cmd.Name() != "test" { // its --db is not the sink's
			require.ErrorContains(t, err, "unset WALTZ_DB", cmd.Name())
		}
		if err == nil {
			require.Equal(t, []string{flagLog, flagDB}, []string{s.Log(), s.DB()}, cmd.Name())
		}
	}
}

func TestMessagesNameTheVariable(t *testing.T) {
	_, stderr, code := runHere([]string{"log", "hwm"})
	require.Equal(t, 2, code)
	require.Contains(t, stderr, "or set WALTZ_LOG")

	t.Setenv("WALTZ_LOG", "file://"+t.TempDir())
	_, stderr, code = runHere([]string{"cluster", "status"})
	require.Equal(t, 2, code)
	require.Regexp(t, "WALTZ_LOG: .* is not a cluster", stderr)

	t.Setenv("WALTZ_DB", "nosql://u:S3cret@h/db")
	_, stderr, code = runHere([]string{"service", "drop", "shop", "--version", "1"})
	require.Equal(t, 2, code)
	require.Contains(t, stderr, "using nosql://h/db, from WALTZ_DB")
	require.Contains(t, stderr, "WALTZ_DB: the address has an unknown scheme")
	require.NotContains(t, stderr, "S3cret")
}

func TestARelativePathBeginsWhereItIsWritten(t *testing.T) {
	here, there := t.TempDir(), t.TempDir()
	t.Chdir(here)
	_, stderr, code := runHere([]string{"migrate", "up", "--db", "sqlite://flag.db"})
	require.Zero(t, code, stderr)
	require.FileExists(t, filepath.Join(here, "flag.db"))

	t.Setenv("WALTZ_DB", "sqlite://variable.db")
	for written, want := range map[string]string{
		"sqlite://a.db":                          there + "/a.db",
		"sqlite:sub/a.db":                        there + "/sub/a.db",
		"${env:WALTZ_TEST_UNSET:-sqlite://a.db}": there + "/a.db",
		"${env:WALTZ_DB}":                        here + "/variable.db",
		"":                                       here + "/variable.db",
	} {
		o := sinkDefaults()
		if strings.HasPrefix(want, there) { // the variable would contradict the file
			o.DefaultDB = ""
		}
		s, err := readSink(writeSink(t, there, "", written), o)
		require.NoError(t, err)
		require.Equal(t, "sqlite://"+want, s.DB(), written)
	}
}

func TestStatusTakesAVariableBesideASinkWithAnotherTarget(t *testing.T) {
	dir := t.TempDir()
	file := writeSink(t, dir, "", "sqlite://reports.db")
	t.Setenv("WALTZ_DB", "sqlite://"+filepath.Join(dir, "service.db"))
	stdout, stderr, code := runHere([]string{"status", "--sink", file})
	require.Equal(t, 1, code, stderr)
	require.Contains(t, stdout, "service.db")
	require.Contains(t, stdout, "is not built yet")
}

func TestNoHelpTextHasTwoDefaults(t *testing.T) {
	eachCommand(newRoot(), func(cmd *command) {
		require.NotRegexp(t, `\(default: .*\) \(default [^()]*\)\n`, help(t, cmd), cmd.CommandPath())
	})
}
