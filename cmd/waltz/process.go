package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/pprof"
	"os"
	"runtime"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/internal/base/httpserver"
	"github.com/waltz-log/waltz/internal/rpc/guard"
	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/internal/text/safeurl"
)

// processSettings are the flags about the process itself.
type processSettings struct {
	listen, metricsListen string
	policy                string
	tlsAllow              []string
	drain                 time.Duration
	procs                 int
	pprof, trustNetwork   bool
	profile               string // of a benchmark
}

// listenFlags are the flags of every command that is a process of a cluster.
func listenFlags(cmd *command, listen string) {
	f := cmd.Flags()
	f.StringVar(&cmd.process.listen, "listen", listen, "address to serve on, host:port; without TLS, a loopback address; with port 0, the system chooses a port")
	f.BoolVar(&cmd.process.trustNetwork, "trust-network", false, "without TLS, let everybody who reaches --listen from another machine read and change the log")
	f.StringSliceVar(&cmd.process.tlsAllow, "tls-allow", nil, "names of the certificates with which one may connect, NAME,... (default: all certificates of --tls-ca)")
	config.Check(f.Lookup("listen"), checkListen)
	tlsFlags(cmd)
	processFlags(cmd)
}

// checkExposure returns an error if --listen would open the log to other machines, and nobody has said that it may.
func checkExposure(cmd *invocation) error {
	if err := cmd.tls.CheckListen(cmd.process.listen); err != nil && cmd.has("trust-network") && !cmd.process.trustNetwork {
		return usagef("--listen %s: %w: use 127.0.0.1, or add --tls-ca, --tls-cert and --tls-key, or allow that with --trust-network or WALTZ_TRUST_NETWORK=true", cmd.process.listen, err)
	}
	return nil
}

// processFlags are the flags of every command that answers requests until it is stopped.
func processFlags(cmd *command) {
	daemonFlags(cmd)
	cmd.Flag("metrics-listen").Usage = "address of Prometheus metrics at /metrics, of health at /healthz and of profiles at /debug/pprof, host:port (default: none)"
	cmd.Flags().DurationVar(&cmd.process.drain, "drain", 10*time.Second, "how long a stop may wait for requests that are under way")
	policyFlag(cmd)
}

// daemonFlags are the flags of every command that can run until it is stopped.
func daemonFlags(cmd *command) {
	f := cmd.Flags()
	config.AddFlags(f)
	f.StringVar(&cmd.process.metricsListen, "metrics-listen", "", "address of Prometheus metrics at /metrics and of health at /healthz, host:port (default: none)")
	config.Check(f.Lookup("metrics-listen"), orEmpty(checkListen))
	f.BoolVar(&cmd.process.pprof, "pprof", false, "serve profiles at /debug/pprof of --metrics-listen")
}

// checkListen returns an error if a process can't listen on an address.
func checkListen(addr string) error {
	_, port, err := net.SplitHostPort(addr)
	if _, portErr := net.LookupPort("tcp", port); err != nil || portErr != nil || safeurl.Show(addr) != addr {
		return errors.New("want host:port")
	}
	return nil
}

func orEmpty(check func(string) error) func(string) error {
	return func(value string) error {
		if value == "" {
			return nil
		}
		return check(value)
	}
}

// procsFlag adds --procs, which limits the processors that a process uses.
func procsFlag(cmd *command) {
	cmd.Flags().IntVar(&cmd.process.procs, "procs", 0, "number of processors to use (default: GOMAXPROCS if it is set, otherwise all but one)")
}

// limitProcs sets the number of processors that run Go code, as --procs says.
//
// The default is all but one. A process of a cluster passes its work from goroutine to
// goroutine. If the Go runtime has an idle processor, it wakes it for each of these
// steps. On two processors, with a server and three storages, that took as much time as
// everything else. The kernel's work for the process, mostly writing to the disk, runs
// on the other processors anyway.
func limitProcs(cmd *invocation) error {
	n := cmd.process.procs
	switch {
	case n < 0:
		return usagef("--procs %d: want 1 or more", n)
	case n == 0 && os.Getenv("GOMAXPROCS") != "":
		return nil
	case n == 0:
		n = max(1, runtime.GOMAXPROCS(0)-1)
	}
	runtime.GOMAXPROCS(n)
	return nil
}

// drain calls stop, which may wait for requests until --drain has passed, even if ctx has ended.
func drain(ctx context.Context, cmd *invocation, stop func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cmd.process.drain)
	defer cancel()
	return stop(ctx)
}

// grpcProcess is a gRPC server on an address.
type grpcProcess struct {
	server *grpcServer
	addr   net.Addr
	failed chan error // receives the error if the server ends without stop
	done   chan struct{}
}

// grpcServer is a gRPC server behind a guard.
type grpcServer struct {
	*grpc.Server
	guard *guard.Guard
}

// newGRPC returns a gRPC server with the options of what it serves, with the policy of the flags,
// and with TLS if id is not nil.
func newGRPC(cmd *invocation, id *secure.Identity, options []grpc.ServerOption) (*grpcServer, error) {
	allow, err := allowed(cmd)
	if err != nil {
		return nil, err
	}
	g, err := guard.New(cmd.process.policy, cmd.logger)
	if err != nil {
		return nil, usagef("--policy: %w", err)
	}
	options = append(options, grpc.Creds(id.Credentials(allow...)))
	return &grpcServer{grpc.NewServer(append(options, g.ServerOptions()...)...), g}, nil
}

func listenGRPC(ctx context.Context, cmd *invocation) (net.Listener, error) {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", cmd.process.listen)
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", cmd.process.listen, err)
	}
	return l, nil
}

func serveGRPC(l net.Listener, s *grpcServer) *grpcProcess {
	p := &grpcProcess{server: s, addr: l.Addr(), failed: make(chan error, 1), done: make(chan struct{})}
	stopFollowing := s.guard.Follow()
	go func() {
		defer close(p.done)
		defer stopFollowing()
		if err := s.Serve(l); err != nil && !errors.Is(err, grpc.ErrServerStopped) {
			p.failed <- fmt.Errorf("serve on %s: %w", l.Addr(), err)
		}
	}()
	return p
}

// stop closes all connections and waits until the server has ended.
func (p *grpcProcess) stop() {
	p.server.Stop()
	<-p.done
}

// serveMetrics serves metrics, health and profiles if the flags ask for it, and returns the
// address of the metrics. healthy says what is wrong with the process.
func serveMetrics(ctx context.Context, cmd *invocation, healthy func() error, metrics ...prometheus.Collector) (addr string, stop func(), err error) {
	l, err := listenMetrics(ctx, cmd)
	if err != nil {
		return "", nil, err
	}
	if cmd.served != nil {
		metrics = append(metrics, cmd.served)
	}
	addr, stop = serveMetricsOn(cmd, l, healthy, metrics...)
	return addr, stop, nil
}

// listenMetrics listens on the address for metrics. It returns nil if the flags name
// none.
func listenMetrics(ctx context.Context, cmd *invocation) (net.Listener, error) {
	if cmd.process.metricsListen == "" {
		return nil, nil
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", cmd.process.metricsListen)
	if err != nil {
		return nil, fmt.Errorf("listen for metrics on %s: %w", cmd.process.metricsListen, err)
	}
	return l, nil
}

// serveMetricsOn is serveMetrics on a listener from listenMetrics, which may be nil. stop closes
// the listener.
func serveMetricsOn(cmd *invocation, l net.Listener, healthy func() error, metrics ...prometheus.Collector) (addr string, stop func()) {
	if l == nil {
		return "", func() {}
	}
	return "http://" + l.Addr().String() + "/metrics", serveHTTP(cmd, l, pages(healthy, metrics...))
}

// pages returns the pages /metrics and /healthz. Supervisors such as Kubernetes ask
// for health there, as their gRPC probes know no TLS.
func pages(healthy func() error, metrics ...prometheus.Collector) *http.ServeMux {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	registry.MustRegister(metrics...)
	mux := http.NewServeMux()
	mux.Handle("/metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	mux.Handle("/healthz", probe(healthy))
	return mux
}

// probe returns a page that answers 200, or 503 with the error of check.
func probe(check func() error) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if err := check(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	}
}

// serveHTTP serves pages on a listener until stop is called.
func serveHTTP(cmd *invocation, l net.Listener, mux *http.ServeMux) (stop func()) {
	if cmd.process.pprof { // a command without the flag serves none
		mux.HandleFunc("/debug/pprof/", pprof.Index)
		mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
		mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	}
	return httpserver.New(mux, cmd.logger).Start(l)
}
