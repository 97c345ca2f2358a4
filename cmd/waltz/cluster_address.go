package main

import (
	"context"
	"net"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/internal/sql/pgaddress"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/waltz"
)

// clusterLogFlag lets a command of waltz cluster name the cluster as clients do.
func clusterLogFlag(cmd *command) {
	forms := "zk://host:port,.../path"
	if cmd.Flags().Lookup("server") != nil {
		forms += " or waltz://host:port,..."
	}
	cmd.Flags().StringVar(&cmd.log, "log", "", "the cluster as its clients name it: "+forms+" (default: $WALTZ_LOG, if no other flag names the cluster)")
}

// loadClusterAddress turns --log or WALTZ_LOG into --zk or --server, and into the flags of TLS.
func loadClusterAddress(ctx context.Context, cmd *invocation) error {
	f := cmd.flagSet
	if !cmd.has("log") || !cmd.has("zk") {
		return nil
	}
	if cmd.given("server") || cmd.given("zk") || cmd.given("metadata") {
		if cmd.given("log") {
			return usagef("--log: another flag names the cluster, too: leave out one of them")
		}
		return nil
	}
	if err := loadAddress(cmd, "log"); err != nil || !cmd.given("log") {
		return err
	}
	files, address, err := secure.FromAddress(cmd.log)
	if err != nil {
		return usagef("--log: %w", err)
	}
	if files != (waltz.TLS{}) { // they come first, as for a client
		for i, file := range []string{files.CA, files.Cert, files.Key} {
			if err := f.Set(secure.Names[i], file); err != nil {
				return err
			}
		}
	}
	servers, direct := strings.CutPrefix(address, "waltz://")
	switch {
	case pgaddress.IsURL(address) && cmd.name == "retention":
		return nil
	case pgaddress.IsURL(address):
		return noClusterInDatabase(cmd, "log")
	case isShared(address):
		return f.Set("zk", address)
	case !cmd.has("server"):
		return usagef("--log: %s needs the cluster's metadata, and %s is not in ZooKeeper: give --zk or --metadata", cmd.path, safeurl.Show(address))
	case direct:
		return f.Set("server", firstListening(ctx, strings.Split(strings.TrimSuffix(servers, "/"), ",")))
	}
	return usagef("--log: %s is not a cluster: want zk://host:port/path or waltz://host:port; for a log in one process, see waltz status", safeurl.Show(address))
}

// refuseDatabaseLog returns an error if a flag that names a part of a cluster, or a folder, has the address
// of a database.
func refuseDatabaseLog(cmd *invocation) error {
	for _, name := range []string{"server", "zk", "metadata", "storage", "dir"} {
		f := cmd.flagSet.Lookup(name)
		if f != nil && pgaddress.IsURL(strings.TrimLeft(f.Value.String(), `["`)) { // a list has brackets
			return noClusterInDatabase(cmd, name)
		}
	}
	return nil
}

func noClusterInDatabase(cmd *invocation, flag string) error {
	instead := "for its state, use waltz status --log; copies and repairs are left to the database"
	switch {
	case cmd.has("log") && !cmd.has("zk"):
		instead = "name it with --log"
	case cmd.name == "restore":
		instead = "name it with --into"
	case cmd.name == "create":
		instead = "its first writer creates it, with the ?partitions=N of the address"
	case cmd.name == "run", cmd.name == "dev":
		instead = "give its address to your service, to waltz gateway or to waltz sink run, which serve it"
	}
	return usagef("--%s: a log in PostgreSQL has no cluster, storage node or folder: %s", flag, instead)
}

// firstListening returns the first server that accepts a connection, or else the first one.
func firstListening(ctx context.Context, servers []string) string {
	if len(servers) == 1 {
		return servers[0]
	}
	dialer := net.Dialer{Timeout: 2 * time.Second}
	for _, server := range servers {
		if conn, err := dialer.DialContext(ctx, "tcp", server); err == nil {
			_ = conn.Close() // nothing was sent
			return server
		}
	}
	return servers[0]
}
