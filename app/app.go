package app

import (
	"context"
	"net/http"
	"os"
	"os/signal"
	"syscall"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/base/edition"
	"github.com/waltz-log/waltz/pglog"
)

// Main runs the command that the command line names, and ends the process. Without a command, Main serves HTTP
// until SIGINT or SIGTERM, and then answers the requests that it has accepted. --help lists the commands,
// flags and variables. Flags that the program has defined with package flag work, too.
//
// Only o.Name is required. routes registers the handlers of the service, and may be nil. Main calls routes once, before
// the instance can take over, and adds /readyz.
//
// The exit code is 2 after a mistake in the command line or without addresses, and 1 after any other
// error, a plan with a refusal, or a verification with a difference.
func Main(o service.Options, routes func(s *service.Service, mux *http.ServeMux), all ...service.Event) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	p := &program{options: o, routes: routes, events: all, getenv: os.Getenv, stdout: os.Stdout, stderr: os.Stderr}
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

// Options completes the options of a service as [Main] does: with the edition, every scheme of logs, and the
// addresses in WALTZ_LOG and WALTZ_DB, unless o has them. Use the result for service.Plan, service.Verify and service.Migrate.
func Options(o service.Options) (service.Options, error) {
	return complete(o, os.Getenv, sharedFolder(), pglog.Options{})
}

// NewSandbox returns a sandbox that has the rules of [Main].
func NewSandbox(all ...service.Event) *service.Sandbox {
	box := service.NewSandbox(all...)
	box.Edition = edition.Second
	return box
}
