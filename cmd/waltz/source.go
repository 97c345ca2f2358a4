package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
	"github.com/waltz-log/waltz/sinks"
)

func newSource() *command {
	return newGroup(&cobra.Command{
		Use:   "source",
		Short: "Prepare, watch and release the PostgreSQL database that sinks follow",
		Long: `Prepare, watch and release the PostgreSQL database that sinks follow. These commands take
sink files with source.postgres. They use neither the log nor the target, so they also
work while the sinks run.`,
		Example: "  waltz source status reports.yaml",
	}, newSourceCheck(), newSourceStatus(), newSourceRemove())
}

// sourceFlags are the flags of the commands that only talk to sources.
func sourceFlags(cmd *command) {
	postgresFlag(cmd)
	cmd.Flags().DurationVar(&cmd.timeout, "timeout", 30*time.Second, "how long to wait for each source")
}

// sourceCapture is a capture, with the sinks that read it.
type sourceCapture struct {
	name    capture.Name
	address string
	source  *pgsource.Source
	files   []string
	sinks   []*sinks.Sink // one for each file
}

// loadCaptures returns the captures that some files and folders use. It skips sinks with other sources.
func loadCaptures(cmd *invocation, args []string) ([]*sourceCapture, error) {
	files, err := sinkFiles(args)
	if err != nil {
		return nil, err
	}
	var all []*sourceCapture
	for _, file := range files {
		s, err := loadSink(cmd, file)
		if err != nil {
			return nil, err
		}
		if !s.Captured() {
			continue
		}
		if s.Postgres() == "" {
			return nil, usagef("%s does not say where its source is: write source.postgres in it, or give --postgres", file)
		}
		name := capture.Name(s.Capture())
		i := slices.IndexFunc(all, func(c *sourceCapture) bool { return c.name == name && c.address == s.Postgres() })
		if i < 0 {
			source, err := pgsource.New(s.Postgres(), name)
			if err != nil {
				return nil, usagef("%s: %w", file, err)
			}
			i = len(all)
			all = append(all, &sourceCapture{name: name, address: s.Postgres(), source: source})
		}
		all[i].files = append(all[i].files, file)
		all[i].sinks = append(all[i].sinks, s)
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s needs a sink file with source.postgres, and %s has none", cmd.path, files[0])
	}
	return all, nil
}

// ask calls do with a connection to the source, for at most --timeout.
func (c *sourceCapture) ask(ctx context.Context, cmd *invocation, do func(context.Context, *pgsource.Conn) error) error {
	ctx, cancel := cmd.withTimeout(ctx)
	defer cancel()
	err := c.source.With(ctx, func(conn *pgsource.Conn) error { return do(ctx, conn) })
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("%w: %w", context.Cause(ctx), err)
	}
	return err
}

// captureID names a capture in a command's result.
type captureID struct {
	Capture string `json:"capture"`
	Source  string `json:"source"` // without secrets
}

func (c *sourceCapture) id() captureID {
	return captureID{Capture: string(c.name), Source: c.source.String()}
}

// printCaptures prints a result for each capture: all in one JSON object, or each with text.
func printCaptures[T any](cmd *invocation, results []T, text func(T) error) error {
	if cmd.wantsJSON() && len(results) > 0 {
		return printObject(cmd, map[string][]T{"captures": results})
	}
	for _, r := range results {
		if err := text(r); err != nil {
			return err
		}
	}
	return nil
}
