package main

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/text/safeurl/safeurltest"
)

// No command prints a part of a password, whatever is wrong with the address that contains it.
func TestNoPasswordIsPrinted(t *testing.T) {
	closed := dbtest.FreeAddress(t)
	flags := 0
	for _, cmd := range newRoot().Commands() {
		if cmd.HasSubCommands() || cmd.Name() == "help" {
			continue
		}
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if !takesAddress(f) {
				return
			}
			flags++
			t.Run(cmd.Name()+" --"+f.Name, func(t *testing.T) {
				t.Parallel()
				for _, form := range safeurltest.Fifth(flags) {
					requireNoPassword(t, closed, append(otherAddresses(t, cmd, f), "--"+f.Name, form))
					requireNoPassword(t, closed, []string{cmd.Name(), form})
					requireNoPassword(t, closed, []string{cmd.Name(), "-db=" + form})
				}
			})
		})
	}
	require.Greater(t, flags, 10, "the flags that take an address were not found")
}

func requireNoPassword(t *testing.T, closed string, args []string) {
	t.Helper()
	args = safeurltest.At(closed, args)
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	var out output
	code := run(ctx, append(args, "--log-level", "debug"), &out, &out)
	require.NotZero(t, code, "ledger %q", args)
	require.Empty(t, safeurltest.Found(out.String()), "ledger %q prints:\n%s", args, &out)
}

func takesAddress(f *pflag.Flag) bool {
	return strings.Contains(f.Usage, "://") || strings.Contains(f.Usage, "host:port")
}

// otherAddresses returns a command line with all required flags except f.
func otherAddresses(t *testing.T, cmd *cobra.Command, f *pflag.Flag) []string {
	args := []string{cmd.Name()}
	if argument, takes := map[string]string{"import": os.DevNull, "statement": "1"}[cmd.Name()]; takes {
		args = append(args, argument)
	}
	for name, value := range map[string]string{
		"log": "file://" + t.TempDir() + "/log", "db": "sqlite://" + t.TempDir() + "/view.db", "url": "http://127.0.0.1:1", "dir": t.TempDir(),
	} {
		if other := cmd.Flags().Lookup(name); other != nil && other != f {
			args = append(args, "--"+name, value)
		}
	}
	return args
}
