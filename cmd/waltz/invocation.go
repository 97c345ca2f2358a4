package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/pflag"

	"github.com/waltz-log/waltz/internal/ops/unchecked"
	"github.com/waltz-log/waltz/internal/schemes"
	"github.com/waltz-log/waltz/internal/text/shell"
	"github.com/waltz-log/waltz/waltz"
)

// invocation is one run of a command: its streams, and the flags that many commands have in common.
// A flag that the command lacks has the zero value.
type invocation struct {
	name, path     string         // such as "run" and "waltz sink run"
	flagSet        *pflag.FlagSet // knows which flags exist, and where their values come from
	stdin          io.Reader
	stdout, stderr io.Writer
	logger         *slog.Logger
	output         string
	formats        []string // the values that output may have

	// What the command acts on.
	log, cluster                  string
	db, postgres                  string
	zk, metadata, server, storage string
	partition                     int32
	partitionSet                  string

	// What the command does with a log in PostgreSQL. By default, it is a guest of an existing log.
	readsLog   bool            // it only reads; see logReaders
	mayRead    bool            // it works without appends, if its role may only read
	createsLog bool            // it may be the first writer
	served     *schemes.Served // set if it keeps running, and so serves the log while no service does

	moreSchemes []waltz.Scheme // with which a test reaches a log in its own process

	exitByVerdict bool // --check of a status command
	skip          unchecked.Skips

	advice atomic.Pointer[shell.Advice] // nil until the command runs

	timeout time.Duration
	tls     waltz.TLS
	process processSettings
}

// logReaders are the commands that never change the log.
var logReaders = []string{
	"status", "backup run", "view check", "reaction list",
	"log at", "log export", "log hwm", "log kinds", "log read", "log tail",
	"service compare", "service list", "service status", "service verify", "source check", "source status",
	"sink dry-run", "sink explain", "sink export", "sink init", "sink lint", "sink plan", "sink status", "sink test", "sink verify",
}

// readInherited reads --output and --log-level, which belong to the root command.
func (cmd *invocation) readInherited() error {
	cmd.output = cmd.flagSet.Lookup("output").Value.String()
	if !slices.Contains(cmd.formats, cmd.output) {
		return usagef("--output %q: want %s", cmd.output, strings.Join(cmd.formats, " or "))
	}
	level := slog.LevelWarn
	if cmd.name == "run" || cmd.name == "gateway" || cmd.path == "waltz log capture" {
		level = slog.LevelInfo
	}
	name := cmd.flagSet.Lookup("log-level").Value.String()
	if err := level.UnmarshalText([]byte(name)); err != nil && name != "" {
		return usagef("--log-level %q: want debug, info, warn or error", name)
	}
	cmd.logger = slog.New(slog.NewTextHandler(cmd.stderr, &slog.HandlerOptions{Level: level, ReplaceAttr: shell.InLogOutput(cmd.complete)}))
	return nil
}

// has reports whether the command has a flag.
func (cmd *invocation) has(flag string) bool { return cmd.flagSet.Lookup(flag) != nil }

// given reports whether a flag was set: on the command line, by a variable, or in a file.
func (cmd *invocation) given(flag string) bool { return cmd.flagSet.Changed(flag) }

func (cmd *invocation) wantsJSON() bool { return cmd.output == "json" }

// withTimeout returns a context that ends after --timeout.
func (cmd *invocation) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, cmd.timeout, fmt.Errorf("gave up after --timeout %s", cmd.timeout))
}
