package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
)

func TestEveryHelpTextHasAnExample(t *testing.T) {
	eachCommand(newRoot(), func(cmd *command) {
		require.Contains(t, cmd.Example, "waltz", "%s has no example", cmd.CommandPath())
		require.NotEmpty(t, cmd.Short, cmd.CommandPath())
		out := help(t, cmd)
		require.Contains(t, out, "Examples:", cmd.CommandPath())
	})
}

// Help texts fit into a terminal, because nothing wraps them.
func TestHelpTextsAreWrapped(t *testing.T) {
	const columns = 90
	eachCommand(newRoot(), func(cmd *command) {
		if strings.Contains(cmd.CommandPath(), "completion") {
			return // cobra's own
		}
		for line := range strings.Lines(cmd.Long) {
			require.LessOrEqual(t, len(line)-1, columns, "%s: %s", cmd.CommandPath(), line)
		}
	})
}

// The examples in the help texts must be valid command lines.
func TestExamplesParse(t *testing.T) {
	eachCommand(newRoot(), func(cmd *command) {
		for line := range strings.Lines(cmd.Example) {
			args := exampleArgs(line)
			if len(args) == 0 {
				continue
			}
			found, rest := findCommand(t, args...)
			require.NoError(t, found.ParseFlags(rest), line)
			require.NoError(t, found.ValidateArgs(found.Flags().Args()), line)
			require.NoError(t, checkNeeded(&found.invocation), line)
		}
	})
}

// exampleArgs returns the arguments of an example, without "waltz" and without
// redirections.
func exampleArgs(line string) []string {
	line = strings.NewReplacer("'", "", "<(", "", ")", "").Replace(line)
	_, line, _ = strings.Cut(line, "waltz ")
	line, _, _ = strings.Cut(line, " < ")
	line, _, _ = strings.Cut(line, " > ")
	return strings.Fields(line)
}

func eachCommand(cmd *command, visit func(*command)) {
	visit(cmd)
	for _, c := range cmd.children {
		eachCommand(c, visit)
	}
}

// findCommand returns the command that a command line names, and the other arguments.
func findCommand(t *testing.T, args ...string) (found *command, rest []string) {
	root := newRoot()
	named, rest, err := root.Find(args)
	require.NoError(t, err, args)
	eachCommand(root, func(cmd *command) {
		if cmd.Command == named {
			found = cmd
		}
	})
	return found, rest
}

func TestHelpListsEveryCommandInAGroup(t *testing.T) {
	root := newRoot()
	page := help(t, root)
	for _, cmd := range root.Commands() {
		require.NotEmpty(t, cmd.GroupID, "add %s with addSection", cmd.Name())
		require.Regexp(t, cmd.GroupID+`\n(  .*\n)*  `+cmd.Name()+" ", page)
	}
}

func TestARepeatableFlagWithOnlyAnEmptyValueIsNoValue(t *testing.T) {
	_, stderr, code := runHere([]string{"status", "--db=", "--sink="})
	require.Equal(t, 2, code)
	require.Contains(t, stderr, "needs --log, --db or --sink")
}

func help(t *testing.T, cmd *command) string {
	t.Helper()
	var out bytes.Buffer
	cmd.SetOut(&out)
	require.NoError(t, cmd.Help())
	return out.String()
}

func TestExitCodes(t *testing.T) {
	var stderr bytes.Buffer
	require.Equal(t, 0, report(nil, &stderr))
	require.Empty(t, stderr.String())
	require.Equal(t, 1, report(errors.New("disk is full"), &stderr))
	require.Equal(t, "waltz: disk is full\n", stderr.String())
	require.Equal(t, 2, report(errors.Join(usagef("--x: %w", errors.New("no"))), &stderr))
}

// For a service called waltz, Kubernetes sets variables in every container. None of them may be a
// setting.
func TestNoFlagIsAVariableOfKubernetes(t *testing.T) {
	eachCommand(newRoot(), func(cmd *command) {
		cmd.Flags().VisitAll(func(f *flag) {
			require.NotRegexp(t, "^WALTZ_(PORT|SERVICE_)", config.Variable(f.Name), cmd.CommandPath())
		})
	})
}

// A template with an unset variable leaves such a list in a configuration file.
func TestListOfOneEmptyStringIsEmpty(t *testing.T) {
	file := filepath.Join(t.TempDir(), "dev.yaml")
	require.NoError(t, os.WriteFile(file, []byte("allow-origin: ['']\ntrusted-proxy: ['']\n"), 0o600))
	var out bytes.Buffer
	args := []string{"dev", "--http-listen", "127.0.0.1:0", "--config", file, "--print-config"}
	require.NoError(t, run(t.Context(), args, nil, &out, &out))
}
