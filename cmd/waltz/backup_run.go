package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/waltz"
)

func newBackupRun() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Copy the new transactions of a running log to a backup",
		Long: `Copy the new transactions of a running log to a backup: all that were acknowledged before
the command began. An empty destination gets a new backup. With --follow, continue until
the process is stopped, also through failovers and outages of the destination.

You can stop or kill the process at any time, and start it again. It only reads the log.
A destination belongs to one log. Another log is refused, and so is one that has lost
transactions that are in the backup.

` + destinationHelp,
		Example: `  waltz backup run --log waltz://127.0.0.1:7171 --to /var/backups/waltz
  waltz backup run --log zk://10.0.0.1:2181/waltz --to s3://backups/waltz --follow`,
		Args: cobra.NoArgs,
		RunE: runBackupRun,
	}
	logFlags(cmd)
	f := cmd.Flags()
	f.String("to", "", "where the backup is: a folder or s3://BUCKET/PREFIX")
	f.Bool("follow", false, "keep copying new transactions until the process is stopped")
	f.Duration("interval", time.Second, "with --follow, the longest time between two copies; each makes an object if there are new transactions")
	f.String("metrics-listen", "", "address of Prometheus metrics at /metrics and of health at /healthz, host:port (default: none)")
	f.String(verificationFlag, "", "file in which waltz backup verify records its result; the metrics then show it (default: none)")
	need(cmd, "to")
	config.Check(f.Lookup("to"), orEmpty(func(text string) error {
		_, _, err := parseDestination(text)
		return err
	}))
	config.Check(f.Lookup("metrics-listen"), orEmpty(checkListen))
	pprofFlag(cmd)
	config.AddFlags(f)
	return cmd
}

// intervalMin keeps a mistyped unit from flooding the log and the destination.
const intervalMin = 10 * time.Millisecond

func backupOptions(cmd *cobra.Command) (o backup.Options, err error) {
	f := cmd.Flags()
	o.Follow, _ = f.GetBool("follow")
	o.Interval, _ = f.GetDuration("interval")
	o.Timeout, _ = f.GetDuration("timeout")
	switch {
	case o.Interval < intervalMin:
		return o, usagef("--interval %s: want %s or more", o.Interval, intervalMin)
	case o.Timeout <= 0:
		return o, usagef("--timeout %s: want more than 0", o.Timeout)
	case o.Follow && strings.HasPrefix(strings.ToLower(cmd.Flag("log").Value.String()), "file:"):
		return o, usagef("--follow would keep the log's folder locked, so that nothing could append to it. %s", reachEmbedded)
	}
	o.Monitor = backup.NewMonitor()
	o.Logger, err = logger(cmd)
	return o, err
}

const reachEmbedded = "To back up the log of a running service, add ?listen=127.0.0.1:7171 to the service's address of the log, and use --log waltz://127.0.0.1:7171"

func runBackupRun(cmd *cobra.Command, _ []string) error {
	o, err := backupOptions(cmd)
	if err != nil {
		return err
	}
	store, err := openDestination(cmd, "to")
	if err != nil {
		return err
	}
	metrics := o.Monitor.Collectors()
	if file := cmd.Flag(verificationFlag).Value.String(); file != "" {
		metrics = append(metrics, verificationMetrics(file, store))
	}
	addr, stop, err := serveMetrics(cmd, func() error { return o.Monitor.Status().Trouble }, metrics...)
	if err != nil {
		return err
	}
	defer stop()
	if addr != "" {
		o.Logger.Info("serving metrics", "address", addr)
	}
	var result backup.Result
	err = onLog(cmd, func(c *waltz.Client) (err error) {
		if !o.Follow {
			defer progress(cmd.Context(), cmd.ErrOrStderr(), func() string {
				s := o.Monitor.Status()
				return fmt.Sprintf("%d of %d transactions are in the backup", s.Stored, s.Known)
			})()
		}
		result, err = backup.Run(cmd.Context(), c, store, o)
		return err
	})
	_, locked := errors.AsType[*embedded.LockedError](err)
	_, damaged := errors.AsType[*backup.DamageError](err)
	stopped := cmd.Context().Err() != nil
	switch {
	case locked:
		return fmt.Errorf("%w. %s", err, reachEmbedded)
	case damaged:
		return fmt.Errorf("%w. %s", err, damageRemedy)
	case stopped && errors.Is(err, context.Canceled) && !o.Follow:
		return errors.New("stopped before the backup was complete: the same command goes on from here")
	case stopped && o.Follow && result.ClusterKey == "":
		return nil // it was still connecting
	case err != nil:
		return err
	}
	warnOfClocks(cmd, &result.State)
	return printObject(cmd, newBackupResult(store, &result))
}

type backupResult struct {
	Destination       string     `json:"destination"`
	ClusterKey        string     `json:"cluster_key"`
	Partitions        int        `json:"partitions"`
	Transactions      int64      `json:"transactions"`
	Bytes             int64      `json:"bytes"`
	AddedTransactions int64      `json:"added_transactions"`
	AddedBytes        int64      `json:"added_bytes"`
	CompleteUntil     backupTime `json:"complete_until"`
}

func newBackupResult(store backup.Store, r *backup.Result) backupResult {
	records, bytes := r.Size()
	return backupResult{
		Destination: store.String(), ClusterKey: r.ClusterKey, Partitions: r.Partitions, Transactions: records, Bytes: bytes,
		AddedTransactions: r.Added.Records, AddedBytes: r.Added.Bytes, CompleteUntil: completeUntil(&r.State),
	}
}
