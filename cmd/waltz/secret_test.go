package main

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/text/safeurl/safeurltest"
)

// No command ever prints a part of a password, whatever the user types instead of a
// correct address. That holds for every flag, for an argument whose flag was forgotten,
// and for log lines.
func TestNoPasswordIsPrinted(t *testing.T) {
	testrun.Long(t)
	closed := dbtest.FreeAddress(t)
	flags := 0
	eachCommand(newRoot(), func(cmd *command) {
		if cmd.HasSubCommands() || cmd.Name() == "help" || cmd.Parent().Name() == "completion" {
			return
		}
		path := strings.Fields(cmd.CommandPath())[1:]
		cmd.Flags().VisitAll(func(f *flag) {
			if !takesAddress(f) {
				return
			}
			flags++
			forms := safeurltest.Forms()
			if f.Name != "db" { // most flags are read by the same code, so each gets a fifth of the many forms
				forms = safeurltest.Fifth(flags)
			}
			t.Run(strings.Join(path, " ")+" --"+f.Name, func(t *testing.T) {
				t.Parallel()
				for _, form := range forms {
					requireNoPassword(t, closed, append(otherArgs(t, cmd, f), "--"+f.Name, form))
				}
			})
		})
		t.Run(strings.Join(path, " "), func(t *testing.T) {
			t.Parallel()
			for _, form := range []string{"postgres://bank:Tr0ubzebra@127.0.0.1:1/db", "host=127.0.0.1 port=1 password=Tr0ubzebra", "bank:Tr0ubzebra@tcp(127.0.0.1:1)/db"} {
				requireNoPassword(t, closed, append(slices.Clone(path), form))
				requireNoPassword(t, closed, append(slices.Clone(path), "-db="+form))
				requireNoPassword(t, closed, append(slices.Clone(path), "--dbb="+form))
			}
		})
	})
	require.Greater(t, flags, 50, "the flags that take an address were not found")
}

func TestStoragesOfANewClusterHoldNoPassword(t *testing.T) {
	for _, form := range safeurltest.Forms() {
		_, err := parseStorage("s1=" + form)
		require.Error(t, err)
		require.Empty(t, safeurltest.Found(err.Error()), err)
	}
}

// The error says how to write special characters in a password.
func TestUnescapedPasswordsAreExplained(t *testing.T) {
	for _, form := range slices.Concat(safeurltest.Unescaped("postgres"), safeurltest.Unescaped("mysql")) {
		code, printed := runFor(t, "migrate", "status", "--db", form)
		require.Equal(t, 2, code, form)
		require.Contains(t, printed, "# / ? % @ must be escaped as %23 %2F %3F %25 %40", form)
	}
}

func requireNoPassword(t *testing.T, closed string, args []string) {
	t.Helper()
	args = safeurltest.At(closed, args)
	_, printed := runFor(t, args...)
	require.Empty(t, safeurltest.Found(printed), "waltz %q prints:\n%s", args, printed)
}

// runFor runs a command line for at most 10 seconds. It returns the exit code and
// everything that was printed.
func runFor(t *testing.T, args ...string) (code int, printed string) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	var out bytes.Buffer
	code = report(run(ctx, append(args, "--log-level", "debug"), strings.NewReader(""), &out, &out), &out)
	return code, out.String()
}

func takesAddress(f *flag) bool {
	return strings.Contains(f.Usage, "://") || strings.Contains(f.Usage, "host:port")
}

// otherArgs returns the arguments of a command's example, without f and without optional
// flags that take an address.
func otherArgs(t *testing.T, cmd *command, f *flag) (args []string) {
	if cmd.Name() == "gateway" { // with a log that answers, it would serve until it is stopped
		return []string{"gateway", "--log", "file:///dev/null/log", "--http-listen", "127.0.0.1:0", "--timeout", "50ms"}
	}
	if cmd.Name() == "torture" { // a failed run keeps its folder
		return []string{"torture", "--dir", t.TempDir() + "/run"}
	}
	line, _, _ := strings.Cut(cmd.Example, "\n")
	example := exampleArgs(strings.ReplaceAll(line, "/var/", t.TempDir()+"/"))
	for i := 0; i < len(example); i++ {
		other := cmd.Flags().Lookup(strings.TrimPrefix(example[i], "--"))
		if other != nil && takesAddress(other) && (other == f || other.Annotations[needed] == nil) {
			i++ // its value, too
			continue
		}
		args = append(args, example[i])
	}
	if cmd.Flags().Lookup("timeout") != nil {
		args = append(args, "--timeout", "50ms")
	}
	return args
}
