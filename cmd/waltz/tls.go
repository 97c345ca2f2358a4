package main

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/waltz"
)

// tlsFlags are the flags of every command that connects to a log, a server or a storage, or
// listens for such connections.
func tlsFlags(cmd *command) {
	f := cmd.Flags()
	f.StringVar(&cmd.tls.CA, "tls-ca", "", "certificates of the authorities that the other side's certificate may come from, a PEM file (default: no TLS)")
	f.StringVar(&cmd.tls.Cert, "tls-cert", "", "own certificate, a PEM file")
	f.StringVar(&cmd.tls.Key, "tls-key", "", "private key of --tls-cert, a PEM file")
}

// checkTLS takes the names of the files from the environment if the flags leave them out, and
// returns an error if one is missing. For a command without a configuration file, that is all
// that the environment decides: it may say who runs a command, and not what the command does.
func checkTLS(cmd *invocation) error {
	if err := config.LoadVariables(cmd.flagSet, secure.Names...); err != nil {
		return usagef("%w", err)
	}
	if err := cmd.tls.Check(); err != nil {
		return usagef("--%w", err) // it begins with the name of a flag
	}
	return checkPolicy(cmd)
}

// identity returns what the process needs for TLS, or nil if the flags name no files.
func identity(cmd *invocation) (*secure.Identity, error) {
	id, err := secure.Load(cmd.tls, cmd.logger)
	if err != nil {
		return nil, usagef("--%w", err) // as above
	}
	return id, nil
}

// allowed returns the names of --tls-allow. Without TLS they would protect nothing.
func allowed(cmd *invocation) ([]string, error) {
	if len(cmd.process.tlsAllow) > 0 && cmd.tls == (waltz.TLS{}) {
		return nil, usagef("--tls-allow needs --tls-ca, --tls-cert and --tls-key")
	}
	return cmd.process.tlsAllow, nil
}

// tlsMetrics returns the metric that warns of a certificate that nobody renews, or nothing if
// the process has no TLS.
func tlsMetrics(id *secure.Identity) []prometheus.Collector {
	if id == nil {
		return nil
	}
	return []prometheus.Collector{prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "waltz_tls_certificate_expiry_timestamp_seconds",
		Help: "When the certificate in the file of --tls-cert expires.",
	}, func() float64 { return float64(id.Expires().Unix()) })}
}
