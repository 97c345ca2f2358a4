package main

import (
	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/server"
)

// locksFlag adds the flag for the limit of locks to a command that runs a server.
func locksFlag(cmd *cobra.Command) {
	f := cmd.Flags()
	f.Int("locks-max", 256, "maximum number of locks of one transaction; give all servers of a cluster the same value")
	config.Check(f.Lookup("locks-max"), between(1, record.LocksMax-1))
}

// limitLocks sets the option that locksFlag stands for. The flag has checked its value.
func limitLocks(cmd *cobra.Command, o *server.Options) {
	o.LocksMax, _ = cmd.Flags().GetInt("locks-max")
}
