package app

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
)

func TestOwnFlagsReachTheOptionsAndWinOverNewFlags(t *testing.T) {
	t.Parallel()
	p := notes(environment{"WALTZ_STOP_DELAY": "7s"}, strings.Clone)
	p.flags.IntVar(&p.options.Fence, "fence", 0, "")
	stopMax := p.flags.String("stop-max", "", "")
	stopDelay := p.flags.String("stop-delay", "own", "")

	stdout, _ := exits(t, 0, p, "--fence", "7", "--stop-max", "many", "--version")

	require.Contains(t, stdout, "Fence 7")
	require.Equal(t, "many", *stopMax)
	require.Equal(t, "own", *stopDelay)
	require.Equal(t, 7*time.Second, p.stopDelay(), "the variable still sets the flag of Waltz")
}

func TestOwnCommands(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	run := func(code int, args ...string) string {
		p := notes(nil, strings.Clone)
		p.commands = []Command{
			{Name: "verify", Run: func(_ context.Context, c *Call) error { return errors.New(strings.Join(c.Args, "+")) }},
			{Name: "seed", Usage: "add a note", Run: func(ctx context.Context, c *Call) error {
				return c.WithService(ctx, func(ctx context.Context, s *service.Service) error {
					_, err := s.Decide(ctx, "", func(d *service.Decision) error { return d.Put(note{1, c.Args[0]}) })
					return errors.Join(err, c.Print(migrated{Service: s.Name()}))
				})
			}},
		}
		stdout, stderr := exits(t, code, p, args...)
		return stdout + stderr
	}

	require.Contains(t, run(0, "--help"), "  seed     add a note\n")
	require.Contains(t, run(1, "verify", "a", "--dir", dir, "--", "-b", "-c"), "notes: a+-b+-c")
	require.Contains(t, run(2, "seed", "a"), "set WALTZ_LOG")
	require.Contains(t, run(0, "seed", "a", "--dir", dir, "--output", "json"), `{"service":"notes"`)
	require.Contains(t, run(1, "--dir", dir, "seed", "b"), "exists already")
}
