package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waltz-log/waltz/admission"
	"github.com/waltz-log/waltz/applier/metrics"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/httpserver"
	"github.com/waltz-log/waltz/internal/sql/connlimit"
)

// closeMax is the time after StopMax for handing over and closing.
const closeMax = 4 * time.Second

// serve runs the service until ctx ends, or until the log in its folder fails. Such a log does not recover, and
// no other instance can open the folder before this process has closed it. It binds the ports first, so a port that is
// in use changes nothing.
func (p *program) serve(ctx context.Context) error {
	listener, err := listen(ctx, "listen", p.line.listen)
	if err != nil {
		return err
	}
	defer listener.Close()

	front := &front{bodyMax: cmp.Or(p.options.RequestMax, httpserver.HeaderMax), waiting: admission.New(admission.Options{AdmitAll: p.options.AdmitAll}), started: make(chan struct{})}
	front.server = httpserver.New(front, p.options.Logger)
	front.server.Addr = listener.Addr().String()
	registry := prometheus.NewRegistry()
	registry.MustRegister(p.folder, &p.database)
	stopMonitor, err := p.startMonitor(ctx, registry, front.ready)
	if err != nil {
		return err
	}
	defer stopMonitor()

	stop := httpserver.Stop{Begin: time.Now, Delay: p.stopDelay(), RequestMax: p.options.RequestMax, Max: p.options.StopMax}
	return p.together(ctx,
		func(_, running context.Context) error { return p.folder.awaitFailure(running) },
		func(ctx, running context.Context) error { return p.runService(ctx, running, front, registry) },
		func(ctx, running context.Context) error { return front.server.Run(ctx, running, listener, stop) },
	)
}

// stopDelay returns the delay for a balancer, or a negative value for none. The flag overrides the option.
func (p *program) stopDelay() time.Duration {
	switch {
	case p.line.command == commandDev:
		return -1
	case p.line.givenBuiltIn("stop-delay"):
		return cmp.Or(p.line.stopDelay, -1)
	}
	return p.options.StopDelay
}

// together runs the parts of the program, and returns the error of the first one in the list that has failed. A signal
// ends only their ctx, because the service must outlive the last request. Both contexts end when any part has returned.
func (p *program) together(ctx context.Context, parts ...func(ctx, running context.Context) error) error {
	running, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	ctx, stop := context.WithCancel(ctx)
	context.AfterFunc(running, stop)

	errs := make([]error, len(parts))
	ended := make(chan struct{}, len(parts))
	for i, part := range parts {
		go func() {
			errs[i] = part(ctx, running)
			end()
			ended <- struct{}{}
		}()
	}
	<-ctx.Done()

	// The end of the process also ends a function that ignores its context.
	var overdue <-chan time.Time
	if p.options.StopMax > 0 {
		overdue = time.After(p.options.StopMax + closeMax)
	}
	for range parts {
		select {
		case <-ended:
		case <-overdue:
			return errors.New("the stop has exceeded its limit, because a call ignores its context or the database does not answer; nothing committed is lost")
		}
	}
	return cmp.Or(errs...)
}

// runService starts the service unless ctx ends first, and runs it until running ends.
func (p *program) runService(ctx, running context.Context, front *front, registry *prometheus.Registry) error {
	if err := p.start(ctx, front); err != nil {
		if ctx.Err() != nil {
			err = nil // a signal has ended the start, or another part with an error of its own
		}
		return err
	}

	s := front.service
	registry.MustRegister(metrics.ForServices(s))
	defer p.exportStatus(s, registry)()
	context.AfterFunc(ctx, s.Drain)
	p.logger.Info("serving HTTP", "service", p.options.Name, "address", "http://"+front.server.Addr)
	return s.Run(running)
}

// start opens the service, and passes it to the front.
func (p *program) start(ctx context.Context, front *front) error {
	defer close(front.started)
	if err := connlimit.Await(ctx, p.logger, func() error { return p.checkLog(ctx) }); err != nil {
		return err
	}

	front.hasLog.Store(true)
	s, err := p.open(ctx)
	if err != nil {
		return err
	}

	mux := http.NewServeMux()
	if p.routes != nil {
		p.routes(s, mux)
	}
	front.routes = s.Limit(mux)
	front.service = s
	return nil
}

func (p *program) open(ctx context.Context) (*service.Service, error) {
	if p.usesDevFolder() {
		if err := p.dropOutdated(ctx); err != nil {
			return nil, err
		}
	}

	s, err := service.Open(ctx, p.options, p.events...)
	_, inUse := errors.AsType[*embedded.LockedError](err)
	if err != nil && !inUse && p.usesDevFolder() {
		return nil, fmt.Errorf("%w\nto begin again without data, delete the folder %s", err, p.devFolder())
	}
	return s, err
}

func listen(ctx context.Context, flagName, address string) (net.Listener, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("%w: choose another host:port with --%s or %s", err, flagName, variable(flagName))
	}
	return listener, nil
}
