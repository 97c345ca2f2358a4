package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/schemes"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/waltz"
)

func newGateway() *command {
	var flags httpFlags
	cmd := newCommand(flags.runGateway, &cobra.Command{
		Use:   "gateway",
		Short: "Serve a log as HTTP and JSON, and a console for a browser",
		Long: `Serve a log as HTTP and JSON at /v1/, and a console for a browser at /. When it is ready,
the command prints the URL on stdout. A gateway keeps no state, so you can run several.
With --report, it also serves the reports of sinks and services, at /v1/reports.

Without --policy, it listens only on a loopback address, and every program of this machine
may read and append. With --policy, it uses TLS, and each caller needs a role: by its
certificate, or by a token of waltz token. With --behind-proxy, a proxy such as nginx ends
TLS instead, and each caller needs a token.

SIGTERM and SIGINT stop the process. It ends its event streams, answers the other requests
that it has accepted, and ends with exit code 0.`,
		Example: `  waltz gateway --log waltz://127.0.0.1:7171 --http-listen 127.0.0.1:7180
  waltz gateway --log waltz://127.0.0.1:7171 --sink sales.yaml --report sales/best_sellers
  waltz gateway --log waltz://127.0.0.1:7171 --http-listen :7180 --policy policy.yaml --http-tls-cert web.pem --http-tls-key web.key
  waltz gateway --log waltz://127.0.0.1:7171 --policy policy.yaml --behind-proxy --public-url https://ops.example.com/waltz`,
		Args: cobra.NoArgs,
	})
	logFlags(cmd)
	cmd.createsLog = true
	cmd.mayRead = true
	cmd.served = new(schemes.Served)
	flags.addHTTPFlags(cmd, "127.0.0.1:7180")
	cmd.Flags().BoolVar(&flags.httpTrustLoopback, "http-trust-loopback", false, "without --policy, let every program of this machine use the log with the roles of --tls-cert")
	processFlags(cmd)
	cmd.Flag("policy").Usage = "YAML file with the roles of certificates and tokens; changes apply without a restart (default: only loopback, no credentials)"
	return cmd
}

// gatewayReady is what gateway prints.
type gatewayReady struct {
	URL        string `json:"url"`
	Log        string `json:"log"`
	Partitions int    `json:"partitions"`
	ClusterKey string `json:"cluster_key"`
	Metrics    string `json:"metrics,omitempty"`
}

func (flags *httpFlags) runGateway(ctx context.Context, cmd *invocation, _ []string) error {
	web, err := flags.listenHTTP(ctx, cmd)
	if err != nil {
		return err
	}
	if web == nil {
		return usagef("--http-listen: want host:port")
	}
	defer web.close()
	err = onLog(ctx, cmd, func(c *waltz.Client) error { return flags.serveGateway(ctx, cmd, web, c) }, web.console.Observer.DialOption())
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return nil // it was stopped while it was still connecting
	}
	return err
}

func (flags *httpFlags) serveGateway(ctx context.Context, cmd *invocation, web *httpProcess, c *waltz.Client) (err error) {
	id, err := identity(cmd)
	if err != nil {
		return err
	}
	if web.id != nil {
		id = web.id // callers see this one expire
	}
	log := servedLog{client: c, address: cmd.log}
	collectors, stopHTTP := web.serveJudged(ctx, cmd, log, web.console)
	defer func() { err = errors.Join(err, stopHTTP()) }()
	healthy := func() error { return logAnswers(ctx, c) }
	metrics, stop, err := serveMetrics(ctx, cmd, healthy, slices.Concat(tlsMetrics(id), collectors, web.server.PolicyCollectors())...)
	if err != nil {
		return err
	}
	defer stop()
	if err := flags.printGateway(cmd, gatewayReady{web.url(), safeurl.Show(log.address), c.Partitions(), c.LogID(), metrics}); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
		return nil
	case err := <-web.failed():
		return err
	}
}

// logAnswers returns an error unless a server of the log answers soon, and the log is not sealed.
func logAnswers(ctx context.Context, c *waltz.Client) error {
	const answerMax = 2 * time.Second
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	if open := slices.Collect(maps.Keys(c.ReportedHighWaterMarks(ctx))); len(open) > 0 {
		ctx, cancel := context.WithTimeout(ctx, answerMax/8)
		defer cancel()
		if bounds, _ := c.Bounds(ctx, open[0]); bounds.Sealed { // a partition that fails leaves the others in service
			return waltz.ErrSealed
		}
		return nil
	}
	if errors.Is(c.Ping(ctx), waltz.ErrOtherCluster) {
		return errors.New("another log has replaced the gateway's, as after a restore: restart the gateway")
	}
	return errors.New("no server of the log answers with an open partition")
}

func (flags *httpFlags) printGateway(cmd *invocation, r gatewayReady) error {
	if cmd.wantsJSON() {
		return printObject(cmd, r)
	}
	_, err := fmt.Fprintf(cmd.stdout, "serving %s of %s at %s\n%s", counted(r.Partitions, "partition"), r.Log, r.URL, flags.openLine(cmd, r.URL))
	return err
}

// openLine tells a person where to go.
func (flags *httpFlags) openLine(cmd *invocation, url string) string {
	url = cmp.Or(flags.publicURL().String(), url)
	login := ""
	if cmd.process.policy != "" {
		login = ", with any user and a token as the password"
	}
	return fmt.Sprintf("open %s/ for the console%s\n", url, login)
}
