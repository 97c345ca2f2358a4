package main

import "github.com/spf13/cobra"

func newServer() *command {
	return newGroup(&cobra.Command{
		Use:     "server",
		Short:   "Run servers, which own partitions and serve clients",
		Example: "  waltz server run --metadata file:///var/lib/waltz/metadata --listen 10.0.0.1:7171 --tls-ca ca.pem --tls-cert server.pem --tls-key server.key",
	}, newServerRun())
}
