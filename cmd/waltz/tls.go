package main

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/waltz"
)

// tlsFlags are the flags of every command that connects to a log, a server or a storage, or
// listens for such connections.
func tlsFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	for i, about := range []string{
		"certificates of the authorities that the other side's certificate may come from, a PEM file (default: no TLS)",
		"own certificate, a PEM file", "private key of --tls-cert, a PEM file",
	} {
		f.String(secure.Names[i], "", about)
	}
}

// checkTLS takes the names of the files from the environment if the flags leave them out, and
// returns an error if one is missing. For a command without a configuration file, that is all
// that the environment decides: it may say who runs a command, and not what the command does.
func checkTLS(cmd *cobra.Command) error {
	if cmd.Flags().Lookup(secure.Names[0]) == nil {
		return nil
	}
	if err := config.LoadVariables(cmd.Flags(), secure.Names...); err != nil {
		return usagef("%w", err)
	}
	if err := tlsFiles(cmd).Check(); err != nil {
		return usagef("--%w", err) // it begins with the name of a flag
	}
	if err := checkPolicy(cmd); err != nil {
		return err
	}
	return checkHTTP(cmd)
}

// tlsFiles returns the files that the flags name.
func tlsFiles(cmd *cobra.Command) waltz.TLS {
	value := func(i int) string { return cmd.Flag(secure.Names[i]).Value.String() }
	return waltz.TLS{CA: value(0), Cert: value(1), Key: value(2)}
}

// identity returns what the process needs for TLS, or nil if the flags name no files.
func identity(cmd *cobra.Command) (*secure.Identity, error) {
	log, err := logger(cmd)
	if err != nil {
		return nil, err
	}
	id, err := secure.Load(tlsFiles(cmd), log)
	if err != nil {
		return nil, usagef("--%w", err) // as above
	}
	return id, nil
}

// allowed returns the names of --tls-allow. Without TLS they would protect nothing.
func allowed(cmd *cobra.Command) ([]string, error) {
	names, err := cmd.Flags().GetStringSlice("tls-allow")
	if err == nil && len(names) > 0 && tlsFiles(cmd) == (waltz.TLS{}) {
		err = usagef("--tls-allow needs --tls-ca, --tls-cert and --tls-key")
	}
	return names, err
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
