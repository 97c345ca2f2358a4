package app

import (
	"context"
	"flag"
	"net/http"
	"os"
	"os/signal"
	"syscall"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/base/membudget"
	"github.com/waltz-log/waltz/pglog"
)

// Main runs the command that the command line names, and ends the process. Without a command, Main serves HTTP
// until SIGINT or SIGTERM, and then answers the requests that it has accepted. At SIGTERM, it first fails /readyz,
// and serves for --stop-delay. --help lists the commands, flags and variables. Main also parses the flags that the
// program has defined with package flag. If the options or the events depend on them, use [MainWith].
//
// Only o.Name is required. routes registers the handlers of the service, and may be nil. Main calls routes once, before
// the instance can take over, and adds /readyz.
//
// The exit code is 2 after a mistake in the command line or without addresses, and 1 after any other
// error, a plan with a refusal, or a verification with a difference.
func Main(o service.Options, routes func(s *service.Service, mux *http.ServeMux), all ...service.Event) {
	MainWith(func() (Definition, error) { return Definition{Options: o, Routes: routes, Events: all}, nil })
}

// MainWith is like [Main], for a program with flags or commands of its own. Define the flags with package flag, and
// don't call flag.Parse. MainWith parses the command line, and then calls define once, except for --help.
// A flag of the program replaces a flag that this package has gained after Waltz 0.5.0.
func MainWith(define func() (Definition, error), commands ...Command) {
	membudget.LimitHeap()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once

	p := &program{define: define, commands: commands, flags: flag.CommandLine, getenv: os.Getenv, stdout: os.Stdout, stderr: os.Stderr}
	os.Exit(p.main(ctx, os.Args)) //nolint:forbidigo // this is the main function of a program
}

// Open is service.Open with [Options], for a program that has a server of its own. Call Run or Serve next.
func Open(ctx context.Context, o service.Options, all ...service.Event) (*service.Service, error) {
	o, err := Options(o)
	if err != nil {
		return nil, err
	}
	if err := checkDatabaseLog(ctx, o, all, timeoutDefault); err != nil {
		return nil, err
	}
	return service.Open(ctx, o, all...)
}

// Options completes the options of a service as [Main] does: with every scheme of logs, and the
// addresses in WALTZ_LOG and WALTZ_DB, unless o has them. Use the result for service.Plan, service.Verify and service.Migrate.
func Options(o service.Options) (service.Options, error) {
	return complete(o, os.Getenv, sharedFolder(), pglog.Options{})
}
