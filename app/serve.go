package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/admission"
	"github.com/waltz-log/waltz/applier/metrics"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/h2c"
	"github.com/waltz-log/waltz/internal/base/httpstop"
	"github.com/waltz-log/waltz/internal/sql/connlimit"
)

const (
	headerMax = 10 * time.Second // for a caller to send the headers of a request; the front then gives the body its own time
	idleMax   = 15 * time.Minute // longer than load balancers keep an idle connection
	drainMin  = 10 * time.Second // for the requests that were accepted before the port was closed
	closeMax  = 4 * time.Second  // after StopMax, for handing over and closing
)

// serve runs the service until ctx ends, or until the log in its folder fails. Such a log does not recover, and
// no other instance can open the folder before this process has closed it.
func (p *program) serve(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	parts, ctx := errgroup.WithContext(ctx)
	parts.Go(func() error { return p.folder.awaitFailure(ctx) })

	served := make(chan error, 1)
	go func() {
		defer stop()
		served <- p.listenAndServe(ctx)
	}()
	<-ctx.Done()

	// The end of the process also ends a function that ignores its context.
	var overdue <-chan time.Time
	if p.options.StopMax > 0 {
		overdue = time.After(p.options.StopMax + closeMax)
	}
	select {
	case err := <-served:
		return cmp.Or(parts.Wait(), err)
	case <-overdue:
		return errors.New("the stop has exceeded its limit, because a call ignores its context or the database does not answer; nothing committed is lost")
	}
}

// listenAndServe binds the ports first, so a port that is in use changes nothing.
func (p *program) listenAndServe(ctx context.Context) error {
	listener, err := listen(ctx, "listen", p.line.listen)
	if err != nil {
		return err
	}
	defer listener.Close()

	front := &front{bodyMax: cmp.Or(p.options.RequestMax, headerMax), waiting: admission.New(admission.Options{AdmitAll: p.options.AdmitAll}), started: make(chan struct{})}
	monitor, err := startMonitor(ctx, p.line.metricsListen, front.ready, p.logger)
	if err != nil {
		return err
	}
	defer monitor.stop()
	monitor.registry.MustRegister(p.folder, &p.database)

	// A signal ends ctx. The service must outlive the server's last request, so only a failure ends running early.
	running, stopRunning := context.WithCancel(context.WithoutCancel(ctx))
	defer stopRunning()
	ctx, fail := context.WithCancel(ctx)
	defer fail()
	context.AfterFunc(running, fail)

	var parts errgroup.Group
	server := newServer(front, p.options.Logger)
	parts.Go(func() error {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			fail()
			return fmt.Errorf("serve HTTP: %w", err)
		}
		return nil
	})

	err = p.start(ctx, front, monitor)
	if err == nil {
		defer p.exportStatus(front.service, monitor.registry)()
		p.logger.Info("serving HTTP", "service", p.options.Name, "address", "http://"+listener.Addr().String())
		parts.Go(func() error {
			defer stopRunning()
			return front.service.Run(running)
		})
		<-ctx.Done()
		front.service.Drain()
	} else if ctx.Err() != nil {
		err = nil // a signal has ended the start
	}

	p.stopServer(running, server, front, context.Cause(ctx))
	stopRunning()
	return errors.Join(err, parts.Wait())
}

// start opens the service, and passes it to the front.
func (p *program) start(ctx context.Context, front *front, monitor *monitor) error {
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
	monitor.registry.MustRegister(metrics.ForServices(s))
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

// stopServer serves until a balancer has noticed the stop, closes the port, and finishes the accepted requests.
func (p *program) stopServer(running context.Context, server *http.Server, front *front, cause error) {
	front.stopping.Store(true)

	times := httpstop.Times{Began: time.Now(), RequestsMax: max(drainMin, p.options.RequestMax), Max: p.options.StopMax}
	if errors.Is(cause, errTerminated) && p.line.command != commandDev && front.inUse.Load() {
		times.Delay = p.line.stopDelay
	}
	_ = httpstop.Stop(running, server, times) // the callers that it cuts off repeat their requests
}

func listen(ctx context.Context, flagName, address string) (net.Listener, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("%w: choose another host:port with --%s or %s", err, flagName, variable(flagName))
	}
	return listener, nil
}

func newServer(handler http.Handler, logger *slog.Logger) *http.Server {
	server := &http.Server{
		Handler: handler, ReadHeaderTimeout: headerMax, ReadTimeout: headerMax, IdleTimeout: idleMax,
		ErrorLog: slog.NewLogLogger(logger.Handler(), slog.LevelError),
	}
	h2c.Accept(server)
	return server
}
