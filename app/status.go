package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/base/quiet"
	"github.com/waltz-log/waltz/internal/base/usage"
	"github.com/waltz-log/waltz/internal/ops/admin/adminrpc"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/text/shell"
	"github.com/waltz-log/waltz/waltz"
)

// verdictLasts is how long scrapes reuse a verdict. The alerts wait for two minutes.
const verdictLasts = time.Minute

// errOwnDatabase means that only the program's options have the database.
var errOwnDatabase = errors.New("this needs the address of the database, which Options.Database does not tell: add --db")

func (p *program) statusOptions() health.Options {
	o := health.Options{Observer: new(adminrpc.Observer), Service: p.options.Name, Program: shell.Quote(p.name)}
	o.Skip = p.line.skip
	o.OwnAddresses = p.advice.Log != ""
	o.OwnReaction = p.advice.Program == ""
	if p.dbAddress != "" {
		o.Sources = func() []health.Source { return []health.Source{{DB: p.dbAddress}} }
	}
	return o
}

func (p *program) status(ctx context.Context) error {
	if p.dbAddress == "" {
		return usage.Errorf("%w", errOwnDatabase)
	}

	o := p.statusOptions()
	o.Timeout = p.line.timeout / 2
	o.Environ = append(os.Environ(), "WALTZ_DB="+setting(p.getenv, "db"), "WALTZ_LOG="+withTLS(setting(p.getenv, "log"), p.getenv))
	limited, cancel := context.WithTimeout(ctx, p.line.timeout)
	defer cancel()

	address := withoutStoredSettings(p.options.Log)
	m, err := health.Connect(limited, o, address, func(ctx context.Context, observe grpc.DialOption) (*waltz.Client, error) {
		return waltz.Dial(ctx, address, waltz.Options{Schemes: p.options.Schemes, GRPC: []grpc.DialOption{observe}, Logger: quiet.Logger(p.logger)})
	})
	result := health.Printed{Verdict: m.Once(limited), Strict: p.line.strict}
	if err := cmp.Or(err, context.Cause(ctx)); err != nil {
		return err
	}

	if result.Well {
		if err := p.checkOwnDatabase(limited); err != nil {
			return err
		}
	}
	if err := p.print(result); err != nil {
		return err
	}
	return result.Err()
}

// checkOwnDatabase keeps a good verdict on another service's database from standing for this service.
func (p *program) checkOwnDatabase(ctx context.Context) error {
	found, err := servicedb.Find(ctx, p.dbAddress)
	if err != nil {
		return err
	}

	if !slices.ContainsFunc(found.Versions, func(v servicedb.Version) bool { return v.Service == p.options.Name }) {
		return fmt.Errorf("the database has no tables of the service %s that this user can read: check --db or WALTZ_DB", p.options.Name)
	}
	return nil
}

// exportStatus adds the verdict to the metrics until stop is called. Only a scrape starts a check, which borrows the
// client and the connections of the service.
func (p *program) exportStatus(s *service.Service, registry *prometheus.Registry) (stop func()) {
	if p.dbAddress == "" && p.line.metricsListen != "" {
		p.logger.Info("the verdict in the metrics covers only the log", "reason", errOwnDatabase)
	}

	o := p.statusOptions()
	o.Client = s.Log()
	o.NameLog(p.options.Log)
	m := health.NewMonitor(o)

	verdict := health.NewCollector(m.Final)
	verdict.KeepFor(verdictLasts)
	registry.MustRegister(verdict)
	return func() {
		verdict.Close()
		m.Close()
	}
}
