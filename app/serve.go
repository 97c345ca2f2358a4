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

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/embedded"
)

const (
	headerMax = 10 * time.Second // for a caller to send the headers of a request
	idleMax   = 15 * time.Minute // longer than load balancers keep an idle connection
	drainMin  = 10 * time.Second // for the requests that were accepted before a signal
)

// serve runs the service until ctx ends, or until the log in its folder fails. Such a log does not recover, and
// no other instance can open the folder before this process has closed it.
func (p *program) serve(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	parts, ctx := errgroup.WithContext(ctx)
	parts.Go(func() error { return p.folder.awaitFailure(ctx) })
	err := p.listenAndServe(ctx)
	stop()
	return cmp.Or(parts.Wait(), err)
}

// listenAndServe binds the ports first, so a port that is in use changes nothing.
func (p *program) listenAndServe(ctx context.Context) error {
	listener, err := listen(ctx, "listen", p.line.listen)
	if err != nil {
		return err
	}
	defer listener.Close()
	monitor, err := startMonitor(ctx, p.line.metricsListen, p.logger)
	if err != nil {
		return err
	}
	defer monitor.stop()
	monitor.registry.MustRegister(p.folder, &p.database)

	s, err := p.open(ctx)
	if ctx.Err() != nil && s == nil {
		return nil // a signal has ended the start
	}
	if err != nil {
		return err
	}
	server := newServer(p.handler(s), p.options.Logger)
	monitor.watch(s)
	p.logger.Info("serving HTTP", "service", s.Name(), "address", "http://"+listener.Addr().String())
	return run(ctx, s, server, listener, max(drainMin, p.options.RequestMax))
}

func (p *program) open(ctx context.Context) (*service.Service, error) {
	if err := p.checkLog(ctx); err != nil {
		return nil, err
	}
	s, err := service.Open(ctx, p.options, p.events...)
	_, inUse := errors.AsType[*embedded.LockedError](err)
	if err != nil && !inUse && p.line.command == commandDev && p.line.db == "" && p.line.log == "" {
		return nil, fmt.Errorf("%w\nto begin again without data, delete the folder %s", err, p.devFolder())
	}
	return s, err
}

// handler returns the routes of the program, and /readyz in front of them and of their middleware.
func (p *program) handler(s *service.Service) http.Handler {
	mux := http.NewServeMux()
	if p.routes != nil {
		p.routes(s, mux)
	}
	limited := s.Limit(mux)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/readyz" {
			s.Ready(w, r)
			return
		}
		limited.ServeHTTP(w, r)
	})
}

// run serves until ctx ends, or the service or the server fails. The service outlives the server's last request.
func run(ctx context.Context, s *service.Service, server *http.Server, listener net.Listener, drain time.Duration) error {
	serving, stopServing := context.WithCancel(ctx)
	defer stopServing()
	running, stopRunning := context.WithCancel(context.WithoutCancel(ctx))
	defer stopRunning()
	var parts errgroup.Group
	parts.Go(func() error {
		defer stopServing()
		return s.Run(running)
	})
	parts.Go(func() error {
		defer stopServing()
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			return fmt.Errorf("serve HTTP: %w", err)
		}
		return nil
	})
	<-serving.Done()
	draining, cancel := context.WithTimeout(running, drain)
	defer cancel()
	if server.Shutdown(draining) != nil {
		_ = server.Close() // the remaining callers repeat their requests
	}
	stopRunning()
	return parts.Wait()
}

func listen(ctx context.Context, flagName, address string) (net.Listener, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("%w: choose another host:port with --%s or %s", err, flagName, variable(flagName))
	}
	return listener, nil
}

func newServer(handler http.Handler, logger *slog.Logger) *http.Server {
	return &http.Server{
		Handler: handler, ReadHeaderTimeout: headerMax, IdleTimeout: idleMax,
		ErrorLog: slog.NewLogLogger(logger.Handler(), slog.LevelError),
	}
}
