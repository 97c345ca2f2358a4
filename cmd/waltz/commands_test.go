package main

import (
	"bytes"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Every command checks its flags before it does anything. If it needs a server and nobody
// answers, the exit code is 1 and stdout is empty. Otherwise --output json prints one object.
func TestEveryCommandTellsWhetherItSucceeded(t *testing.T) {
	t.Parallel()
	alone := []string{"waltz certs", "waltz cluster create", "waltz migrate sql", "waltz sink schema", "waltz token", "waltz version"} // need no server
	eachCommand(newRoot(), func(cmd *command) {
		name := cmd.CommandPath()
		if cmd.HasSubCommands() || strings.Contains(name, "completion") || strings.Contains(name, "help") {
			return
		}
		waits := cmd.Flag("timeout") != nil // it changes the root command, so not in parallel
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			example, _, _ := strings.Cut(cmd.Example, "\n")
			// Nobody listens on these ports.
			nobody := strings.NewReplacer("10.0.0.", "127.0.0.", ":71", ":1", ":72", ":2", "localhost", "127.0.0.1:1", "/var/", t.TempDir()+"/")
			args := exampleArgs(nobody.Replace(example))
			code := func(more ...string) (int, string) {
				var stdout bytes.Buffer
				err := run(t.Context(), append(args, more...), strings.NewReader(""), &stdout, io.Discard)
				return report(err, io.Discard), stdout.String()
			}
			for _, wrong := range [][]string{{"--output", "yaml"}, {"--log-level", "loud"}, {"--no-such-flag"}} {
				got, printed := code(wrong...)
				require.Equal(t, 2, got, wrong)
				require.Empty(t, printed, wrong)
			}
			if cmd.Name() == "run" || cmd.Name() == "dev" || cmd.Name() == "gateway" {
				return // it serves until it is stopped
			}
			last := []string{"--output", "json"}
			if waits && !slices.Contains(alone, name) {
				last = append(last, "--timeout", "100ms")
			}
			got, printed := code(last...)
			switch {
			case name == "waltz status": // that nobody answers is its result
				require.Equal(t, 1, got)
			case slices.Contains(alone, name):
				require.Equal(t, 0, got)
			default:
				require.Equal(t, 1, got)
				require.Empty(t, printed)
				return
			}
			var one map[string]any
			d := json.NewDecoder(strings.NewReader(printed))
			require.NoError(t, d.Decode(&one), printed)
			require.ErrorIs(t, d.Decode(&one), io.EOF, printed)
		})
	})
}
